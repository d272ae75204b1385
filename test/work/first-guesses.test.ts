/** Each guess of a newcomer works, or gets our form from the compiler and in plain JavaScript. One compiler checks them all. */
import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { it } from 'node:test'
import { runInThisContext } from 'node:vm'
import { API, type Diagnostic } from 'typescript/sync'
import { z } from 'zod'
import { root } from '../../scripts/tools.ts'
import { defineWork, isCardumenError, step } from '../../src/cardumen.ts'
import { foreignForms } from '../../src/work/model/foreign-names.ts'
import { testRun } from '../../src/testing.ts'
import { slow } from '../support/effort.ts'
import { withJobs } from '../support/job-bed.ts'
import { temporaryFolder } from '../support/temporary-folder.ts'
import { guesses } from './fixtures/first-guesses.ts'

const preamble = `import { defineWork, join, step } from ${JSON.stringify(join(root, 'src/cardumen.ts'))}
import { z } from ${JSON.stringify(join(root, 'node_modules/zod/index.js'))}
const shop = defineWork('shop', { order: (id: string) => id })
const system = await join()
const { order } = system.open(shop)
const run = await order.start('7')
`

function fullTextOf({ text, messageChain = [] }: Diagnostic): string {
  return [text, ...messageChain.map(fullTextOf)].join('\n')
}

/** The compiler's messages for each line, with the options of a new project. */
function compile(lines: readonly string[]): string[] {
  using folder = temporaryFolder()
  const [file, config] = [join(folder.path, 'guesses.mts'), join(folder.path, 'tsconfig.json')]
  const source = preamble + lines.join('\n')
  const compilerOptions = {
    ...{ target: 'esnext', lib: ['esnext'], module: 'nodenext', strict: true, noEmit: true },
    ...{ allowImportingTsExtensions: true, types: ['node'], typeRoots: [join(root, 'node_modules/@types')] },
  }
  writeFileSync(file, source)
  writeFileSync(config, JSON.stringify({ compilerOptions, files: [file] }))
  const api = new API({ cwd: folder.path })
  try {
    const { program } = api.createSnapshot({ openProjects: [config] }).getConfiguredProject(config) ?? assert.fail()
    const found = [...program.getSyntacticDiagnostics(file), ...program.getSemanticDiagnostics(file)]
    const byLine = Map.groupBy(found, ({ pos }) => source.slice(preamble.length, pos).split('\n').length - 1)
    assert.deepEqual(found.filter(({ pos }) => pos < preamble.length).map(fullTextOf), [])
    return lines.map((_, line) => byLine.get(line)?.map(fullTextOf).join('\n') ?? '')
  } finally {
    api.close()
  }
}

function isAnswer(message: string, form: string | undefined): boolean {
  return form === undefined ? message === '' : message.includes(form)
}

it('the compiler accepts a guess, or shows our form', slow, () => {
  const messages = compile(guesses.map(([code]) => code))
  const wrong = guesses.flatMap(([code, form, differs], line) =>
    isAnswer(messages[line] ?? '', differs?.compiler ?? form) ? [] : `${code}: ${messages[line]}`,
  )
  assert.deepEqual(wrong, [])
})

it('in plain JavaScript a guess works, or its error shows our form', () =>
  withJobs(async ({ system }) => {
    const shop = defineWork('shop', { order: (id: string) => id })
    await system.serve(shop)
    const { order } = system.open(shop)
    const scope = { defineWork, step, z, system, shop, order, run: await order.start('7') }
    const functions: Record<string, () => Promise<unknown>> = {}
    for (const [code] of guesses) {
      const bind: unknown = runInThisContext(`({ ${Object.keys(scope).join()} }) => async () => await ${code}`)
      functions[code] = (bind as (given: object) => () => Promise<unknown>)(scope)
    }
    const work = defineWork('guesses', { guess: async (code: string) => await functions[code]?.() })
    await system.serve(work)
    const wrong: string[] = []
    for (const [code, form, differs] of guesses) {
      const message = await (code.startsWith('step') ? system.open(work) : work).guess(code).then(
        () => '',
        (error: unknown) => (isCardumenError(error) ? `${error.message} ${error.hint ?? ''}` : String(error)),
      )
      if (!isAnswer(message, differs?.runtime === false ? undefined : form)) wrong.push(`${code}: ${message}`)
    }
    assert.deepEqual(wrong, [])
  }))

it('step.run stays plain data, and calling it shows our form also in a test and outside of a run', async () => {
  assert.deepEqual(Object.keys(await testRun(() => step.run).result()), ['key', 'attempt', 'attempts', 'startedAtMs'])
  const guess = runInThisContext(`(step) => step.run('mail', () => 1)`) as (given: unknown) => unknown
  await assert.rejects(testRun(() => guess(step)).result(), /step\(name, body\)/)
  assert.throws(() => guess(step), { code: 'not-durable', hint: /step\(name, body\)/ })
})

it('every name of another product has a guess, and is struck through in an editor', () => {
  const source = readFileSync(join(root, 'src/work/model/foreign-names.ts'), 'utf8')
  const names = Object.values(foreignForms).flatMap((forms) => Object.keys(forms))
  assert.equal(source.match(/\/\*\* @deprecated \*\//g)?.length, names.length)
  for (const name of names)
    assert.ok(
      guesses.some(([code]) => new RegExp(`\\b${name}\\b`).test(code)),
      name,
    )
})
