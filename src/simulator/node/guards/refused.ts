/**
 * The table of the guards: what a program under simulation must not use, and what to use instead.
 *
 * It covers time, randomness, and everything that reaches out of the process. Dates of a given time (`new Date(ms)`),
 * hashes and the synchronous forms of compression depend only on their arguments and stay allowed. The entries are
 * functions, and classes if creating an instance already reaches out.
 */
import { guardedCalls } from '../../../os/guarded-calls.ts'

export interface Refusal {
  /** As written in code: `Date.now`, `node:fs`. */
  readonly name: string
  readonly instead: string
  /** The object that has the functions. */
  readonly holder: object
  /** Undefined for all functions whose names begin with a lower-case letter. */
  readonly keys?: readonly string[]
}

const time = 'system.clock.now()'
const waiting = 'await system.sleep(ms), or system.clock.after(ms, run)'
const chance = 'system.random'
const talking = 'a service of the system (system.serve and system.open), over the network of the world'
const disk = 'the disk of the virtual member (life.disk)'
const programs = 'system.run(module) or system.import(module), with the program that the world has under that name'
const synchronous = 'the synchronous form, since real threads answer in any order'
const joining = 'the system that the world gives to the program, or join() without options in a step or a job'
const machine = 'values that the scenario gives to the program: a virtual member has no machine'

const builtins: readonly (readonly [module: string, instead: string, keys?: readonly string[]])[] = [
  ['node:fs', disk],
  ['node:fs/promises', disk],
  ['node:timers', waiting, ['setTimeout', 'setInterval', 'setImmediate']],
  ['node:timers/promises', waiting, ['setTimeout', 'setInterval', 'setImmediate']],
  ['node:net', talking, ['connect', 'createConnection', 'createServer', 'Socket', 'Server']],
  ['node:tls', talking, ['connect', 'createServer', 'TLSSocket', 'Server']],
  ['node:http', talking, ['request', 'get', 'createServer', 'Server', 'Agent', 'ClientRequest']],
  ['node:https', talking, ['request', 'get', 'createServer', 'Server', 'Agent']],
  ['node:http2', talking, ['connect', 'createServer', 'createSecureServer']],
  ['node:dgram', talking, ['createSocket', 'Socket']],
  ['node:dns', talking, ['lookup', 'lookupService', 'reverse', 'Resolver', ...resolvers()]],
  ['node:dns/promises', talking, ['lookup', 'lookupService', 'reverse', 'Resolver', ...resolvers()]],
  ['node:child_process', programs],
  ['node:worker_threads', programs, ['Worker', 'MessageChannel', 'BroadcastChannel']],
  [
    'node:crypto',
    chance,
    [
      ...['randomBytes', 'randomFill', 'randomFillSync', 'randomInt', 'randomUUID', 'randomUUIDv7', 'getRandomValues'],
      ...['pseudoRandomBytes', 'prng', 'rng', 'generateKey', 'generateKeySync', 'generateKeyPair'],
      ...['generateKeyPairSync', 'generatePrime', 'generatePrimeSync'],
    ],
  ],
  ['node:crypto', synchronous, ['pbkdf2', 'scrypt', 'hkdf', 'checkPrime']],
  [
    'node:zlib',
    synchronous,
    [
      ...['deflate', 'inflate', 'deflateRaw', 'inflateRaw', 'gzip', 'gunzip', 'unzip'],
      ...['brotliCompress', 'brotliDecompress', 'zstdCompress', 'zstdDecompress'],
    ],
  ],
  [
    'node:os',
    machine,
    ['freemem', 'loadavg', 'uptime', 'cpus', 'networkInterfaces', 'hostname', 'availableParallelism'],
  ],
]

/** `Date` itself is not included: only `new Date()` without arguments is refused. */
export function refusals(): readonly Refusal[] {
  return [...globalRefusals(), ...builtins.map(([name, instead, keys]) => builtinRefusal(name, instead, keys))]
}

/** For `new Date()` and `Date()`, which the table cannot express. */
export const insteadOfDate = time

function globalRefusals(): readonly Refusal[] {
  const timersPromises = process.getBuiltinModule('node:timers/promises')
  return [
    { name: '', instead: waiting, holder: globalThis, keys: ['setTimeout', 'setInterval', 'setImmediate'] },
    { name: '', instead: talking, holder: globalThis, keys: ['fetch', 'WebSocket', 'EventSource', 'BroadcastChannel'] },
    { name: '', instead: 'promises', holder: globalThis, keys: ['MessageChannel'] },
    { name: '', instead: joining, holder: guardedCalls, keys: ['join'] },
    { name: 'Date', instead: time, holder: Date, keys: ['now'] },
    { name: 'Temporal.Now', instead: time, holder: Temporal.Now },
    { name: 'Math', instead: chance, holder: Math, keys: ['random'] },
    {
      name: 'performance',
      instead: time,
      holder: Object.getPrototypeOf(performance) as object,
      keys: ['now', 'mark', 'measure'],
    },
    { name: 'process', instead: time, holder: process, keys: ['hrtime', 'uptime', 'cpuUsage'] },
    { name: 'process', instead: 'return or throw', holder: process, keys: ['exit', 'abort', 'kill', 'chdir'] },
    { name: 'crypto', instead: chance, holder: Crypto.prototype, keys: ['getRandomValues', 'randomUUID'] },
    { name: 'crypto.subtle', instead: `node:crypto in ${synchronous}`, holder: SubtleCrypto.prototype },
    { name: 'AbortSignal', instead: waiting, holder: AbortSignal, keys: ['timeout'] },
    { name: 'Atomics', instead: waiting, holder: Atomics, keys: ['wait', 'waitAsync'] },
    {
      name: 'node:timers/promises scheduler',
      instead: waiting,
      holder: Object.getPrototypeOf(timersPromises.scheduler) as object,
      keys: ['wait', 'yield'],
    },
  ]
}

function builtinRefusal(name: string, instead: string, keys: readonly string[] | undefined): Refusal {
  const holder = process.getBuiltinModule(name)
  if (holder === undefined) throw new Error(`This Node has no ${name}.`)
  return { name, instead, holder, ...(keys !== undefined && { keys }) }
}

function resolvers(): readonly string[] {
  const kinds = ['', '4', '6', 'Any', 'Caa', 'Cname', 'Mx', 'Naptr', 'Ns', 'Ptr', 'Soa', 'Srv', 'Tlsa', 'Txt']
  return kinds.map((kind) => `resolve${kind}`)
}
