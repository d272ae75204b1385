/**
 * Writes a program as JavaScript, and compiles that. So the code that a failure prints is the code that has run, and
 * Cardumen sees functions with their own text and closures, like those of a user.
 */
import { compileFunction } from 'node:vm'
import { inspect } from 'node:util'
import { text } from '../../src/kernel/schemas.ts'
import { step } from '../../src/work/node/imported-step.ts'
import type { StepContext } from '../../src/work/replay/step.ts'
import type { Act } from './ledger.ts'
import { addedItem, flat, items, type Statement } from './trials.ts'

export type Release = 1 | 2

/** Starts a run under the key of the step, and awaits it. */
export type Launch = (context: StepContext) => Promise<unknown>

/** What the code can use besides `step`. */
export interface Outside {
  act(context: StepContext, run: number, label: string, act?: Act): Promise<string>
  readonly launch: Launch
  random(): number
  /** Reads the time and random values, which must be the same whenever the function passes this place. */
  read(place: string): void
}

/** The functions of a program, besides those of its children. `run` counts the runs under the key. */
export interface Functions {
  main(this: void, run: number): Promise<unknown>
  neighbour(this: void): Promise<unknown>
}

export function compile(program: readonly Statement[], release: Release, outside: Outside): Functions {
  const source = sourceOf(program, release)
  const names = [...source.matchAll(/^async function (\w+)/gm)].map(([, name]) => name)
  const neighbour = 'neighbour: () => Promise.race([Promise.resolve(), new Promise(() => {})])'
  const scope = { ...outside, step, text: text(100) }
  const make = compileFunction(`${source}\nreturn { ${names.join()}, ${neighbour} }`, Object.keys(scope))
  return Reflect.apply(make, undefined, Object.values(scope)) as Functions
}

export function sourceOf(program: readonly Statement[], release: Release): string {
  const others = flat(program).flatMap((each) => declarationOf(each, release))
  return [...braces('async function main(run)', functionOf(program, release)), ...others].join('\n')
}

/** The child or the helper that a statement calls. */
function declarationOf({ kind, name, inner }: Statement, release: Release): string[] {
  const head = `async function ${name}(run)`
  if (kind === 'call' || kind === 'start') return braces(head, functionOf(inner, release))
  if (kind === 'tell') return braces(head, [`return await step.receive('note', text, { timeoutMs: 60000 })`])
  if (kind !== 'loop') return []
  return braces(head, [
    'let line = 0 // only for a log',
    ...braces(`for (const item of ${shown(items)})`, [
      `await step('${name}', (context) => act(context, run, \`${name} \${item}\`, { line: ++line }))`,
      `if (item === '${items[1]}') await step.sleep('pause ${name}', 600)`,
    ]),
  ])
}

function functionOf(block: readonly Statement[], release: Release): string[] {
  const read = ({ name }: Statement): string => `read('${name}')`
  return ['const seen = {}', ...block.flatMap((each) => [read(each), ...linesOf(each, release)]), 'return seen']
}

function linesOf(statement: Statement, release: Release): string[] {
  const { kind, name, inner } = statement
  const inputs = (): string[] => indented(inner.map((each) => `${callOf(each, release)},`))
  const block = (): string[] => inner.flatMap((each) => linesOf(each, release))
  switch (kind) {
    case 'all':
      return [`seen.${name} = await Promise.all([`, ...inputs(), '])']
    case 'allThenSettled':
      return [
        `const ${name} = [`,
        ...inputs(),
        ']',
        ...braces(
          `seen.${name} = await Promise.all(${name}).catch(async (error) =>`,
          [
            `for (const { reason } of await Promise.allSettled(${name})) if (reason?.code === 'cancelled') throw reason`,
            'throw error',
          ],
          '})',
        ),
      ]
    case 'allSettled':
      return [
        `const ${name} = await Promise.allSettled([`,
        ...inputs(),
        '])',
        `for (const { reason } of ${name}) if (reason?.code === 'cancelled') throw reason`,
        `if (${name}.some(({ reason }) => reason)) throw new Error('Some have failed.')`,
        `seen.${name} = ${name}.map(({ value }) => value)`,
      ]
    case 'race': {
      const losers = `${shown(inner.filter((each) => each.kind === 'step').map((each) => each.name))}.filter((name) => name !== seen.${name})`
      const fallback = `await step('after ${name}', (context) => act(context, run, 'after ${name}', { replaces: ${losers} }))`
      return [`seen.${name} = await Promise.race([`, ...inputs(), '])', fallback]
    }
    case 'step.all':
    case 'step.race':
      return braces(`seen.${name} = await ${kind}('${name}',`, block(), '})')
    case 'branch':
      return braces(`${name}: async () =>`, functionOf(inner, release), '},')
    case 'catch':
    case 'rethrow':
    case 'finally': {
      // Only a digit tells the name of the undo from that of the first step in the block.
      const undoName = shown(inner[0]?.name.replace(/\d*$/, '0$&'))
      const undo = `await step.cleanup(() => ${stepOf(`undo ${name}`, { undoes: inner.flatMap(settledBy) }, { cancellable: false }, undoName)})`
      const onward = { catch: [`if (error.code === 'cancelled') throw error`], rethrow: ['throw error'], finally: [] }
      const handler = kind === 'finally' ? '} finally' : '} catch (error)'
      return ['try {', ...indented(block()), ...braces(handler, [undo, ...onward[kind]])]
    }
    case 'forget':
      return inner.map((each) => `void ${callOf(each, release)}`)
    case 'listen':
      return [`void (async () => { for (;;) await step.receive('${name}', text) })()`]
    case 'loop':
      return [`await ${name}(run)`]
    case 'tell':
      return [
        `const ${name}Result = step.call('${name}', ${name})`,
        `await step('${name}-note', ({ system, key }) => system.runs.get(key.replace('-note', '')).send('note', 'note', { key }))`,
        `seen.${name} = await ${name}Result`,
      ]
    case 'launch':
      return [`await step('${name}', (context) => launch(context))`]
    default: {
      const line = `seen.${name} = await ${callOf(statement, release)}`
      if (release === 2 && statement.edit === 'remove') return []
      return release === 2 && statement.edit === 'insert' ? [`await ${stepOf('inserted')}`, line] : [line]
    }
  }
}

/** The expression of a task. */
function callOf(task: Statement, release: Release): string {
  const { kind, durationMs, fails, ignoresSignal, attempts, timeoutMs } = task
  const edit = release === 2 || task.edit === 'random' ? task.edit : undefined
  const name = stepNameOf(task, edit)
  const options = { attempts, timeoutMs }
  if (kind === 'sleep') return `step.sleep(${name}, ${durationMs})`
  if (kind === 'receive') return `step.receive(${name}, text${argument(options)})`
  if (kind === 'call') return `step.call(${name}, ${task.name}, run)`
  if (kind === 'start') return `step.start(${name}, ${task.name}, run)`
  const act = { durationMs, fails, ignoresSignal }
  if (kind === 'step') return stepOf(task.name, act, options, name)
  const list = `${shown(edit === 'grow' ? [addedItem, ...items] : items)}.map((name) => ({ to: { name } }))`
  return `step.map(${name}, ${list}, ({ to }, context) => act(context, run, \`${task.name} \${to.name}\`${argument(act)})${argument(options)})`
}

function stepNameOf({ name }: Statement, edit: Statement['edit']): string {
  if (edit === 'random') return `\`${name} \${random()}\``
  if (edit === 'patch') return `(await step.patched('rename')) ? 'renamed' : '${name}'`
  return shown(edit === 'rename' ? 'renamed' : name)
}

function stepOf(label: string, act: object = {}, options: object = {}, name = shown(label)): string {
  return `step(${name}, (context) => act(context, run, '${label}'${argument(act)})${argument(options)})`
}

/** The names of the statements whose bodies are promised to have ended when this one returns or throws. */
function settledBy({ kind, name, inner }: Statement): string[] {
  if (kind === 'step' || kind === 'map' || kind === 'loop') return [name]
  if (kind === 'race' || kind === 'forget' || kind === 'start') return []
  return (kind === 'all' ? inner.filter((each) => each.kind === 'step') : inner).flatMap(settledBy)
}

/** A further argument with the fields that are set, or nothing. */
function argument(fields: object): string {
  const set = Object.entries(fields).filter(([, value]) => value !== undefined)
  return set.length === 0 ? '' : `, ${shown(Object.fromEntries(set))}`
}

export function shown(value: unknown): string {
  return inspect(value, { breakLength: Infinity, compact: Infinity, depth: Infinity })
}

export function braces(head: string, lines: readonly string[], end = '}'): string[] {
  return [`${head} {`, ...indented(lines), end]
}

function indented(lines: readonly string[]): string[] {
  return lines.map((line) => `  ${line}`)
}
