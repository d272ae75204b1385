/**
 * Passes a wrong value for every time and count that the entry points declare, and a misspelt name in every object of
 * options. `numbers.txt` and `names.txt` list them; after adding an option, rewrite both with
 * `UPDATE=1 npm test -- --thorough wrong-options`.
 */
import assert from 'node:assert/strict'
import { readFileSync } from 'node:fs'
import { it } from 'node:test'
import { setImmediate, setTimeout } from 'node:timers/promises'
import { z } from 'zod'
import { HiddenFields } from '../../src/base/hidden-fields.ts'
import { messageOf } from '../../src/base/thrown.ts'
import { defineService, defineWork, isCardumenError, join, RetryAfterError } from '../../src/cardumen.ts'
import { acceptedHosts } from '../../src/http/request-source.ts'
import { MachineWorld, simulate } from '../../src/simulate.ts'
import { handOver, Lock, Pool, Thread } from '../../src/threads.ts'
import { furtherVariant, runsSlowTests, slow } from '../support/effort.ts'
import { assertGolden } from '../support/golden.ts'
import { temporaryFolder } from '../support/temporary-folder.ts'
import { isExempt } from './exempt.ts'
import { type Subject, subjectsOf, thrownAtOnce } from './subjects.ts'

interface Case {
  readonly name: string
  readonly subject: Subject
  readonly path: string
  /** The function returns a promise, so it must not throw. */
  readonly rejects: boolean
}

const patienceMs = 20_000
/** These start threads, processes or simulations, so only `--thorough` tries them. */
const costly =
  /Thread\b|Process\.|Program\.|Organisation|Protocol|Simulation|Sensor|Actuator|offerRun|^(simulate|run|join|measure)/
/** These accept almost any value, and then wait, listen, close the system or fail in the background. */
const leavesTraces =
  /\.close$|Async$|Channel|Pool|Gateway|Scheduler|UserThreads|^(serve|up|down|lend|popen|connect|dispatcher|team|System\.exec)/
/** The required neighbours of a nested option. */
const nestedSamples: Readonly<Record<string, object>> = {
  rate: { calls: 1, perMs: 1 },
  ratePerGroup: { calls: 1, perMs: 1 },
  debounce: { key: 'key', periodMs: 1 },
  throttle: { key: 'key' },
  terminal: { columns: 1, rows: 1 },
}
const misspellings: readonly ((name: string) => string)[] = [
  (name) => name + name.slice(-1),
  (name) => name.slice(0, 1) + name.slice(2),
  (name) => name.toUpperCase(),
]

it('the lists have every number and every object of options that the entry points declare', slow, async () => {
  using folder = temporaryFolder()
  const { declaredOptions } = await import('./declared-options.ts')
  const declared = declaredOptions(folder.path)
  for (const kind of ['numbers', 'names'] as const) {
    const lines = [...declared[kind]].flatMap(([name, all]) => {
      const paths = [...all].filter((path) => !isExempt(kind, name, path))
      const mark = kind === 'names' && declared.promising.has(name) ? ': rejects' : ''
      return paths.length === 0 ? [] : `${name}: ${paths.toSorted().join(' ')}${mark}\n`
    })
    assertGolden(`${import.meta.dirname}/${kind}.txt`, lines.toSorted().join(''))
  }
})

it('a wrong number is refused, and harms only its own call', async () => {
  using folder = temporaryFolder()
  await using system = await join({ home: folder.path })
  await using owned = new AsyncDisposableStack()
  const silent: string[] = []
  for (const { name, subject, path } of casesOf('numbers', await subjectsOf(system, folder.path, owned))) {
    if (!runsSlowTests && costly.test(name)) continue
    // The text is a number as the environment gives it.
    for (const value of ['200.5', NaN]) {
      const outcome = await outcomeOf(subject, path, value)
      if (!isRefusal(outcome, path, value)) silent.push(`${name} ${path} = ${value}: ${messageOf(outcome)}`)
    }
  }
  assert.deepEqual(silent, [])
  assert.equal(await system.files.text('/file'), 'text')
})

it('a misspelt option is refused with the nearest name, and harms only its own call', async () => {
  using folder = temporaryFolder()
  await using system = await join({ home: folder.path })
  await using owned = new AsyncDisposableStack()
  const wrong: string[] = []
  for (const { name, subject, path, rejects } of casesOf('names', await subjectsOf(system, folder.path, owned))) {
    if (!runsSlowTests && costly.test(name)) continue
    const meant = path.slice(path.lastIndexOf('.') + 1)
    const ofLongName = messageOf(await outcomeOf(subject, path + 'x'.repeat(20_000), 1))
    if (ofLongName.length > 1_500) wrong.push(`${name} quotes the whole name: ${ofLongName.slice(0, 80)}`)
    for (const misspell of misspellings) {
      const misspelt = path.slice(0, -meant.length) + misspell(meant)
      const outcome = await outcomeOf(subject, misspelt, 1)
      if (!isCardumenError(outcome) || !`${outcome.message} ${outcome.hint}`.includes(`Did you mean "${meant}"?`))
        wrong.push(`${name} ${misspelt}: ${messageOf(outcome)}`)
      else if (rejects && thrownAtOnce.has(outcome)) wrong.push(`${name} ${misspelt} throws instead of rejecting`)
    }
  }
  assert.deepEqual(wrong, [])
  assert.equal(await system.files.text('/file'), 'text')
})

it('a refusal quotes only the start of a long argument or option', furtherVariant, async () => {
  using folder = temporaryFolder()
  await using system = await join({ home: folder.path })
  await using owned = new AsyncDisposableStack()
  const long = 'x'.repeat(20_000)
  const values = [long, `${' '.repeat(20_000)}!`, [long], { [long]: long }]
  const wordy = new Set<string>()
  for (const { name, subject, path } of casesOf('names', await subjectsOf(system, folder.path, owned))) {
    if (costly.test(name) || leavesTraces.test(name)) continue
    const holder = path.slice(0, path.lastIndexOf('.') + 1)
    const refusal = await outcomeOf(subject, holder + long, 1)
    const options = /; use (.*)\.$/.exec(messageOf(refusal))?.[1]?.split(', ') ?? []
    const outcomes = [refusal]
    for (const each of [...subject.sample.keys().map(String), ...options.map((option) => holder + option)])
      for (const value of values) outcomes.push(await soonestOutcomeOf(subject, each, value))
    for (const { message, hint = '' } of outcomes.filter((outcome) => isCardumenError(outcome)))
      if (message.length + hint.length > 1_500) wordy.add(`${name}: ${message.slice(0, 80)}`)
  }
  assert.deepEqual([...wordy], [])
})

it('a sparse list in an option is refused before it is walked', async () => {
  using folder = temporaryFolder()
  await using system = await join({ home: folder.path })
  await using pool = new Pool(import.meta.url)
  // A walk over a real one would block the thread for a minute.
  const guarded = (key: PropertyKey): PropertyKey => (key === '100' ? assert.fail('It is walked.') : key)
  const sparse = new Proxy(new Array<never>(1_000), {
    has: (target, key) => Reflect.has(target, guarded(key)),
    get: (target, key): unknown => Reflect.get(target, guarded(key)),
  })
  const { directory, files } = system
  const routes: Record<string, () => unknown> = {
    rights: () => directory.capability.restrict({ rights: sparse }),
    operations: () => directory.capability.restrict({ operations: sparse }),
    masks: () => directory.enter('/name', directory.capability, { masks: sparse }),
    masksMax: () => files.mkdir('/folder', { masksMax: sparse }),
    install: () => files.install(sparse),
    hosts: () => acceptedHosts(sparse),
    redact: () => new HiddenFields(sparse),
    migrations: () => defineService('service', {}, { state: z.object({}), migrations: sparse }),
    queues: () => system.serve(defineWork('work', { idle: () => undefined }), { queues: sparse }),
    keys: () => system.runs.cancel(sparse),
    thread: () => new Thread(import.meta.url, 'idle', { transfer: sparse }),
    pool: () => pool.with({ transfer: sparse }).run('idle'),
    progress: () => pool.with({ transfer: sparse, onProgress: () => undefined }).run('idle'),
    handOver: () => handOver(1, sparse),
  }
  for (const [name, route] of Object.entries(routes))
    await assert.rejects(Promise.try(route), { code: 'option-invalid' }, name)
})

it('a call with an unknown option has no effect, unless the value is undefined', async () => {
  using folder = temporaryFolder()
  await using system = await join({ home: folder.path })
  const invalid = { code: 'option-invalid' }
  const unknown = { timeout: 1 } as never
  const Counter = defineService('counter', { add: {} })
  const Work = defineWork('work', { answer: () => 42 })
  let count = 0
  const served = await system.serve(Counter, { add: () => void count++ }, { name: 'counter' })
  const worker = await system.serve(Work)
  await assert.rejects(system.open(Counter).add(undefined, unknown), invalid)
  for (const closable of [served, worker, system]) await assert.rejects(closable.close(unknown), invalid)
  await system.open(Counter).add(undefined, { timeout: undefined } as never)
  assert.equal(count, 1)
  assert.equal(await system.open(Work).answer.with({ timeout: undefined } as never)(), 42)
  await assert.rejects(system.queue('/queue').pause(unknown), invalid)
  await assert.rejects(system.directory.lookup('/queue'), { code: 'name-unknown' })
  const lock = new Lock()
  await assert.rejects(lock.acquireAsync(unknown), invalid)
  assert.equal(lock.isHeld, false)
})

it('the refusal of a removed option leads to its replacement', async () => {
  using folder = temporaryFolder()
  await using system = await join({ home: folder.path })
  const cases: readonly (readonly [string, (options: never) => unknown, RegExp])[] = [
    ['expiresAt', (options) => system.directory.capability.restrict(options), /"expiresAtMs"/],
    ['heapMegabytesMax', (options) => system.offerRun(options), /"memoryMegabytesMax"/],
    ['duration', (options) => simulate(options, () => Promise.resolve()), /"durationMs"/],
    ['onSight', (options) => new MachineWorld(options), /"onEvent"/],
    ['around', (options) => system.serve(defineWork('work', { idle: () => undefined }), options), /middleware/],
  ]
  for (const [name, call, hint] of cases) await assert.rejects(Promise.try(call, { [name]: 1 } as never), { hint })
})

it('a date in place of a duration, and seconds in place of milliseconds, are refused', async () => {
  using folder = temporaryFolder()
  await using system = await join({ home: folder.path })
  const { send } = system.open(defineWork('doubtful', { send: () => undefined }))
  await assert.rejects(send.with({ delayMs: Date.now() + 1000 }).start(), /delayMs .* looks like a date/)
  await assert.rejects(system.queue('/queue').pause({ untilMs: Date.now() / 1000 }), /untilMs .* looks like seconds/)
  assert.deepEqual(new RetryAfterError('busy', 1.8e12).retryAfter, new Date(1.8e12))
})

it('an option that cannot be meant gets one warning, and keeps its meaning', async (test) => {
  using folder = temporaryFolder()
  await using system = await join({ home: folder.path })
  const warnings: string[] = []
  test.mock.method(process, 'emitWarning', (text: string) => void warnings.push(text))
  const { send } = system.open(defineWork('doubtful', { send: () => undefined }))
  const queue = system.queue('/queue', { concurrency: 2 })
  const cases: readonly (readonly [() => unknown, RegExp])[] = [
    [() => send.with({ delayMs: 50 * 365 * 86_400_000, attempts: 2, backoff: { factor: 3 } }).start(), /^$/],
    [
      () => send.with({ attempts: 2, backoff: { initialMs: 300_000, factor: 2 } }).start(),
      /^backoff.factor has no effect.*$/,
    ],
    [() => send.with({ backoff: { initialMs: 5 } }).start(), /^backoff has no effect.*$/],
    [() => new RetryAfterError('busy', NaN), /^retryAfter is NaN, so the backoff applies.*$/],
    [() => queue.pause({ untilMs: 60_000 }), /^untilMs looks like a duration.*$/],
  ]
  for (const [call, expected] of cases) {
    await call()
    await call()
    assert.match(warnings.splice(0).join('\n'), expected)
  }
})

function* casesOf(kind: 'numbers' | 'names', subjectOf: (name: string) => Subject | undefined): Generator<Case> {
  for (const line of readFileSync(`${import.meta.dirname}/${kind}.txt`, 'utf8')
    .trim()
    .split('\n')) {
    const [name = '', paths = '', mark] = line.split(': ')
    const subject = subjectOf(name) ?? assert.fail(`Add ${name} to subjects.ts.`)
    for (const path of paths.split(' ')) yield { name, subject, path, rejects: mark === 'rejects' }
  }
}

function outcomeOf(subject: Subject, path: string, value: unknown): Promise<unknown> {
  return Promise.race([callWith(subject, path, value), setTimeout(patienceMs, 'no answer', { ref: false })])
}

/** A call that has accepted the value may wait for something else. */
function soonestOutcomeOf(subject: Subject, path: string, value: unknown): Promise<unknown> {
  return Promise.race([callWith(subject, path, value), setImmediate('waiting')])
}

async function callWith({ call, sample }: Subject, path: string, value: unknown): Promise<unknown> {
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
