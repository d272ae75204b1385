/** What the judge says about a student's text, in both languages. */
import assert from 'node:assert/strict'
import { readdirSync, readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { describe, it } from 'node:test'
import { pathToFileURL } from 'node:url'
import { tokenizer } from 'acorn'
import { exercises } from '../../src/lab/course/exercises.ts'
import type { Flaw } from '../../src/lab/course/grade.ts'
import { judge } from '../../src/lab/course/judge-exercise.ts'
import { StudentModule } from '../../src/lab/course/student-module.ts'
import { loadSolutionAsModule, stripTypes } from '../../src/lab/node/solution-file.ts'
import { verdictInSpanish } from '../../src/lab/spanish/verdicts.ts'
import { decodeTrace } from '../../src/simulator/traces/saved-trace.ts'
import { slow } from '../support/effort.ts'
import { temporaryFolder } from '../support/temporary-folder.ts'

const english =
  /(?<![\w."-])(?:the|is|are|was|has|of|and|but|not|never|from|to|for|which|given|cannot|line|it|with)(?= )/i
const machine = (step: string): string =>
  `export default { initial: () => ({}),\nstep(state, input, context, fx) { ${step} } }`

async function firstFlaw(text: string, statesMax = 50, wanted = 'write-exclusion'): Promise<Flaw> {
  const exercise = exercises.find(({ name }) => name === wanted)
  assert.ok(exercise?.kind === 'write')
  const levels = [{ ...exercise.levels[0], statesMax }] as const
  for await (const { flaw } of judge({ ...exercise, levels }, text, 'en', { stripTypes })) if (flaw) return flaw
  return assert.fail('It has no flaw.')
}

describe('a mistake is filed under its cause, and told wholly in Spanish too:', slow, () => {
  const inSteps: Readonly<Record<string, RegExp>> = {
    'for (;;) try { while (true); } catch {}': /line 2: .* does not return within/,
    'const f = (n) => n && f(n - 1) + f(n - 1); f(99)': /does not return/,
    'fx.note(globalThis.n = (globalThis.n ?? 0) + 1)': /outside its state/,
    'fx.note(this.n = (this.n ?? 0) + 1)': /outside its state/,
    'Math.holder = 1; delete Math.holder': /built-in/,
    'Object.assign(JSON.parse, { holder: 1 })': /built-in/,
    'fx.send(self, 1)': /line 2: .*self is not defined/,
    'state.a.b': /Cannot read/,
    'state.a.b = 1': /Cannot set/,
    'const { a } = state.b': /Cannot destructure/,
    'state.a()': /not a function/,
    'state.a = () => 1': /line 2: .*a function/,
    'input.call.a = 1': /changes its input/,
    'context.others.pop()': /changes its context/,
    'fx.send("m0", 1)': /the members are/,
    'fx.setTimer("a")': /sets a timer/,
    'new Date()': /uses new Date/,
    'if (input.kind === "message") Math.random(); fx.send(context.others, { kind: "A", n: 1 })': /Math\.random/,
  }
  const inFiles: Readonly<Record<string, RegExp>> = {
    '\rconst = 1': /line 2: SyntaxError/,
    'import { a } from "b"\na()': /line 2: .*imports "b"/,
    'await 1': /"await"/,
    'Array.prototype.holder = 1': /built-in/,
    'while (true);': /the module does not return/,
    'export default 1': /default export/,
  }
  for (const [code, why] of Object.entries({ ...inSteps, ...inFiles }))
    it(JSON.stringify(code), async () => {
      const { text, cause = '' } = await firstFlaw(code in inSteps ? machine(code) : code)
      assert.match(text, why)
      assert.match(cause, code in inSteps ? /\/rules$/ : /^file$/)
      assert.doesNotMatch(verdictInSpanish(text), english)
      assert.ok(!('holder' in JSON.parse || 'holder' in []))
    })
})

it('a slip that breaks a claim is named beside it', async () => {
  const slips = {
    'if (input.call) fx.outcome({ kind: "Entered" })': /"Entered" is unknown.* entered\.$/,
    'if (input.call === { kind: "enter" }) fx.outcome({ kind: "entered" })': /Line 2 compares an object/,
  }
  for (const statesMax of [0, 50]) {
    for (const [code, hint] of Object.entries(slips)) {
      const { text } = await firstFlaw(machine(code), statesMax)
      assert.match(text, hint)
      assert.doesNotMatch(verdictInSpanish(text), english)
    }
    const unsafe = machine('fx.note("a b"); fx.reached("c"); if (input !== state) fx.outcome({ kind: "entered" })')
    assert.doesNotMatch((await firstFlaw(unsafe, statesMax)).text, /unknown|compares/)
  }
})

it('a state that keeps growing is stopped by a count', slow, async () => {
  const { text } = await firstFlaw(machine('(state.all ??= []).push(1, 2); fx.setTimer("again", 1)'), 0)
  assert.match(text, /a state that keeps growing/)
  assert.doesNotMatch(verdictInSpanish(text), english)
})

it('the explorer stops a machine that persists in a loop', async () => {
  const loops = {
    'fx.persist(1)': /records without end/,
    'if (input.kind !== "persisted") { fx.persist(1); fx.send(context.self, 1) }': /more than 10000 effects/,
  }
  for (const [code, why] of Object.entries(loops))
    assert.match((await firstFlaw(machine(code), 50, 'write-consensus')).text, why)
})

it('counting steps does not change what a module means', () => {
  const text = `import { Solution } from 'cardumen/lab'
    const Kind = { A: 2 } as const
    const pair = (a = 1, { b = 2 } = {}) => ({ a, b }), seen = []
    outer: for (const n of [1, 2]) for (;;) { seen.push(n); continue outer }
    do seen.push(/while (x)/.source); while (false)
    export class Box { #n = 0; get n() { return this.#n += 1 } }
    if (process.argv.includes('-v')) seen.pop(); else[seen][0].length = 3
    console.clear(); seen.sort(new Intl.Collator('en').compare)
    export function step() {}
    if ((0, seen) !== (seen) || 1 == (2 == seen.length)) seen.pop()
    interface State {}\nexport { State, pair }
    const one: Solution = { step, initial: () => [pair(), seen, new Box().n, typeof window, Kind.A] }
    export { one as default } // no end of line`
  const state = new StudentModule(text, stripTypes).solution.initial(undefined as never)
  assert.deepEqual(state, [{ a: 1, b: 2 }, [1, 2, 'while (x)'], 1, 'undefined', 2])
})

it('TypeScript that cannot be erased is refused with its line, in both languages', async () => {
  for (const code of ['enum A { b }', 'namespace A { export const b = 1 }', 'class A { constructor(private b) {} }']) {
    const { text } = await firstFlaw(`// a\n${code}\n${machine('')}`)
    assert.match(text, /^The file cannot be loaded, at line 2: Node cannot run this TypeScript\. Write an object/)
    assert.match(verdictInSpanish(text), /^No se puede cargar el archivo, en la línea 2: Node no puede ejecutar este/)
  }
})

it('a shared variable is found in a module that is slow to load', async () => {
  const { text } = await firstFlaw(`let n = 0\nwhile (n < 500_000) n++\n${machine('fx.note(n++)')}`)
  assert.match(text, /outside its state/)
})

it('the run of a seed is shrunk', async () => {
  const { header } = decodeTrace((await firstFlaw(machine(''), 0)).trace ?? '')
  assert.partialDeepStrictEqual(header, { plan: { members: 3, durationMs: 100 } })
})

it('every sentence of a problem is in the Spanish phrase book', () => {
  const lab = join(import.meta.dirname, '../../src/lab')
  const book = readFileSync(join(lab, 'spanish/verdicts.ts'), 'utf8')
  const missing = readdirSync(join(lab, 'problems'))
    .filter((file) => /(?<!\.test)\.ts$/.test(file))
    .flatMap((file) => {
      const code = stripTypes(readFileSync(join(lab, 'problems', file), 'utf8'))
      return [...tokenizer(code, { ecmaVersion: 'latest' })]
        .filter(
          ({ type, start }) => /^(?:string|template)$/.test(type.label) && !/about:\s*$/.test(code.slice(0, start)),
        )
        .map(({ start, end }) => code.slice(start, end).replace(/^'|'$/g, ''))
    })
    .filter((words) => words.includes(' ') && !book.includes(words))
  assert.deepEqual(missing, [])
})

it('the lab ignores the invisible characters that the grader ignores', async () => {
  const file = join(temporaryFolder().path, 'write-store.ts')
  writeFileSync(file, 'export\u200B default 1')
  loadSolutionAsModule(file)
  const loaded = (await import(pathToFileURL(file).href)) as { default: unknown }
  assert.equal(loaded.default, 1)
})
