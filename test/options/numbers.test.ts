/**
 * Passes a wrong value for every time and count that the entry points declare. `numbers.txt` lists them; after adding
 * an option, rewrite it with `UPDATE=1 npm test -- --thorough options/numbers`.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { it } from 'node:test'
import { setTimeout } from 'node:timers/promises'
import { messageOf } from '../../src/base/thrown.ts'
import { defineWork, isCardumenError, join } from '../../src/cardumen.ts'
import { runsSlowTests, slow } from '../support/effort.ts'
import { assertGolden } from '../support/golden.ts'
import { temporaryFolder } from '../support/temporary-folder.ts'
import { isExempt } from './exempt.ts'
import { type Subject, subjectsOf } from './subjects.ts'

const listFile = `${import.meta.dirname}/numbers.txt`
const patienceMs = 20_000
/** These start threads, processes or simulations, so only `--thorough` tries them. */
const costly =
  /Thread\b|Process\.|Program\.|Organisation|Protocol|Simulation|Sensor|Actuator|offerRun|^(simulate|run|join|measure)/
/** The required neighbours of a nested option. */
const nestedSamples: Readonly<Record<string, object>> = {
  rate: { calls: 1, perMs: 1 },
  ratePerGroup: { calls: 1, perMs: 1 },
  debounce: { key: 'key', periodMs: 1 },
  throttle: { key: 'key' },
  terminal: { columns: 1, rows: 1 },
}

it('the list has every number that the entry points declare', slow, async () => {
  using folder = temporaryFolder()
  const { declaredNumbers } = await import('./declared-numbers.ts')
  const lines = [...declaredNumbers(folder.path)].flatMap(([name, all]) => {
    const paths = [...all].filter((path) => !isExempt(name, path))
    return paths.length === 0 ? [] : `${name}: ${paths.toSorted().join(' ')}\n`
  })
  assertGolden(listFile, lines.toSorted().join(''))
})

it('a wrong number is shown by an error or a warning, and harms only its own call', async (test) => {
  using folder = temporaryFolder()
  const warnings: string[] = []
  test.mock.method(process, 'emitWarning', (text: string) => void warnings.push(text))
  await using system = await join({ home: folder.path })
  await using owned = new AsyncDisposableStack()
  const subjectOf = await subjectsOf(system, folder.path, owned)
  const silent: string[] = []
  let tries = 0
  for (const line of readFileSync(listFile, 'utf8').trim().split('\n')) {
    const [name = '', paths = ''] = line.split(': ')
    const subject = subjectOf(name) ?? assert.fail(`Add ${name} to subjects.ts.`)
    if (!runsSlowTests && costly.test(name)) continue
    for (const path of paths.split(' ')) {
      // A number as the environment gives it. Each text differs, because a warning is not repeated.
      const text = `${path.includes('Megabytes') ? 200 : 2}.${String(++tries).padStart(4, '0')}`
      for (const value of [text, NaN]) {
        const outcome = await Promise.race([
          outcomeOf(subject, path, value),
          setTimeout(patienceMs, 'no answer', { ref: false }),
        ])
        if (warnings.splice(0).some((warning) => warning.includes(String(value)))) break
        if (!isRefusal(outcome, path, value)) silent.push(`${name} ${path} = ${value}: ${messageOf(outcome)}`)
      }
    }
  }
  assert.deepEqual(silent, [])
  assert.equal(await system.files.text('/file'), 'text')
})

it('an option that cannot be meant gets one warning, and keeps its meaning', async (test) => {
  using folder = temporaryFolder()
  await using system = await join({ home: folder.path })
  const warnings: string[] = []
  test.mock.method(process, 'emitWarning', (text: string) => void warnings.push(text))
  const { send } = system.open(defineWork('doubtful', { send: () => undefined }))
  const queue = system.queue('/queue', { concurrency: 2 })
  const cases: readonly (readonly [() => unknown, RegExp])[] = [
    [() => send.with({ delayMs: Date.now() + 1000 }).start(), /^delayMs looks like a date.*$/],
    [() => send.with({ delayMs: 50 * 365 * 86_400_000, attempts: 2, backoff: { factor: 3 } }).start(), /^$/],
    [
      () => send.with({ attempts: 2, backoff: { initialMs: 300_000, factor: 2 } }).start(),
      /^backoff.factor has no effect.*$/,
    ],
    [() => send.with({ backoff: { initialMs: 5 } }).start(), /^backoff has no effect.*$/],
    [() => queue.pause({ untilMs: Date.now() / 1000 }), /^untilMs looks like a duration.*$/],
    [() => system.queue('/queue', { concurrency: undefined }).describe(), /^concurrency is undefined.*$/],
  ]
  for (const [call, expected] of cases) {
    await call()
    await call()
    assert.match(warnings.splice(0).join('\n'), expected)
  }
  assert.notEqual((await queue.describe()).concurrency, 2)
})

async function outcomeOf({ call, sample }: Subject, path: string, value: unknown): Promise<unknown> {
  const [position, ...keys] = path.split('.')
  const args = [...sample]
  args[Number(position)] = withValue(sample[Number(position)], keys, value)
  try {
    const result = Object(await call(args)) as Partial<AsyncIterable<unknown> & Iterator<unknown> & AsyncDisposable>
    await (result[Symbol.asyncIterator]?.() ?? result).next?.()
    await result[Symbol.asyncDispose]?.()
    return 'accepted'
  } catch (error) {
    return error
  }
}

function isRefusal(outcome: unknown, path: string, value: unknown): boolean {
  if (!isCardumenError(outcome) || outcome.code === 'timed-out') return false
  const option = /[a-z]+$/i.exec(path)?.[0]
  const namesOption = outcome.code === 'option-invalid' && option !== undefined && outcome.message.includes(option)
  return namesOption || outcome.message.includes(String(value))
}

function withValue(sample: unknown, [key, ...deeper]: readonly string[], value: unknown): unknown {
  if (key === undefined) return value
  const options = (sample?.constructor === Object ? sample : {}) as Record<string, unknown>
  return { ...options, [key]: withValue(options[key] ?? nestedSamples[key], deeper, value) }
}
