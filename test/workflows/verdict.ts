/** Compares the runs of a trial with the reference interpreter, and describes a trial that has failed. */
import { isDeepStrictEqual } from 'node:util'
import { isCardumenError } from '../../src/base/cardumen-error.ts'
import { messageOf } from '../../src/base/thrown.ts'
import { statementOf } from './ledger.ts'
import { type Ending, hasRecordOf, type Path, play, type Played } from './paths.ts'
import { type Expectation, expectationsOf } from './reference.ts'
import { shown, sourceOf } from './source.ts'
import { editedIn, flat, isBreaking, simplerThan, type Trial } from './trials.ts'

/** Plays a trial. Its ledger then has all claims that it has broken. */
export async function judge(trial: Trial, path: Path): Promise<Played> {
  const played = await play(trial, path)
  if (played.ledger.violations.length === 0) for (const ending of played.endings) judgeRun(trial, path, played, ending)
  return played
}

/** Returns the simplest trial to be found that still breaks the claim. */
export async function shrink(trial: Trial, path: Path, claim: string): Promise<Trial> {
  for (const simpler of simplerThan(trial))
    if ((await judge(simpler, path)).ledger.violations[0]?.claim === claim) return await shrink(simpler, path, claim)
  return trial
}

export function judgeRun(trial: Trial, path: Path, { ledger, endings }: Played, ending: Ending): void {
  const { program, attempts } = trial
  const { state, error, deployment, isCancelled = false } = ending
  const entries = ledger.entries.filter(({ run }) => endings[run - 1] === ending)
  const edited = editedIn(program)
  const summary = `the run is ${state} with ${error === undefined ? shown(ending.result) : messageOf(error)}`
  const isTest = path === 'under testRun'
  const isCodeKnown = trial.statesRelease === true || path === 'in a module' || isTest
  const hasDiverged = isCardumenError(error, 'run-diverged') || (state === 'stopped' && !isCodeKnown)
  if (edited?.edit === 'random' && hasDiverged) return
  if (deployment !== undefined) {
    // A pinned run had to end without its code. Steps that share a name promise nothing after a change.
    if (trial.isPinned === true && path !== 'in a module') return
    if (flat(program).some(({ kind, name }) => kind === 'loop' && hasRecordOf(ending, name)) && state !== 'done') return
    if (isBreaking(edited) && hasRecordOf(ending, edited.name)) {
      const ofChildren = flat(program).flatMap(({ kind, inner }) => (kind === 'call' || kind === 'start' ? inner : []))
      const late = entries.find(
        (entry) => entry.life >= deployment.life && !ofChildren.some(({ name }) => name === statementOf(entry)),
      )
      ledger.expect(late === undefined, 'changed code begins nothing', `${late?.label} has begun, and ${summary}`)
      return ledger.expect(state === (isCancelled ? 'cancelled' : 'stopped'), 'changed code stops', summary)
    }
  }
  const begun = new Set(entries.map(({ label }) => label))
  const done = new Set(entries.filter((entry) => entry.hasTakenEffect).map(({ label }) => label))
  // The reference does not know how far a cancelled branch has got, but the ledger does.
  for (const { kind, name, inner } of flat(program))
    if (kind === 'finally' && state === 'done' && inner.some((each) => begun.has(each.name)))
      ledger.expect(done.has(`undo ${name}`), 'a finally block runs', `undo ${name} is missing, and ${summary}`)
  const differences = ({ effects, allowed, hasProblem, ...expected }: Expectation): string[] => [
    ...(expected.state === state ? [] : [`it should be ${expected.state}`]),
    ...(isDeepStrictEqual(plain(expected.result), plain(ending.result))
      ? []
      : [`it should return ${shown(expected.result)}`]),
    ...[...effects].filter((label) => !done.has(label)).map((label) => `${label} should have taken effect`),
    ...[...begun].filter((label) => !allowed.has(label)).map((label) => `${label} should not have begun`),
    ...(hasProblem && !isTest && ending.problem === undefined ? ['its failed child should be reported'] : []),
  ]
  const isEdited = ending.release === 2 || deployment !== undefined
  const conditions = { attempts, isCancelled, isEdited, doBodiesTakeTime: !isTest }
  let nearest: string[] | undefined
  for (const expectation of expectationsOf(program, conditions)) {
    const found = differences(expectation)
    if (found.length === 0) return
    if (found.length < (nearest?.length ?? Infinity)) nearest = found
  }
  ledger.expect(false, 'as the reference', `${summary}, but ${nearest?.join('; ')}`)
}

/** Leaves out what is undefined, such as the result of a sleep, and the keys of children. Those have a slash, or end with a digest. */
function plain(value: unknown): unknown {
  const isKey = (each: unknown): boolean => typeof each === 'string' && /\/|#[\da-f]{64}$/.test(each)
  return JSON.parse(JSON.stringify(value ?? null, (_, each: unknown) => (isKey(each) ? 'started' : each)))
}

export function reportOf({ program, incidents, ...options }: Trial, path: Path, { ledger }: Played): string {
  const [first, second] = [sourceOf(program, 1), sourceOf(program, 2)]
  const set = Object.entries(options).filter(([, value]) => value !== false)
  return [
    ...new Set(ledger.violations.map(({ claim, text }) => `A workflow ${path} breaks "${claim}": ${text}`)),
    `\n${first}`,
    ...(second === first ? [] : [`\n// Release 2\n${second}`]),
    `\noptions:   ${shown(Object.fromEntries(set))}`,
    `incidents: ${incidents.map(({ kind, afterMs }) => `${kind} after ${afterMs} ms`).join(', ') || 'none'}`,
    `history:   ${ledger.history.join('\n           ')}`,
  ].join('\n')
}
