/** How the test reaches each public function, and the valid arguments into which it puts a wrong option. */
import { Pool } from 'pg'
import { z } from 'zod'
import * as cardumen from '../../src/cardumen.ts'
import * as client from '../../src/client.ts'
import * as consoles from '../../src/console.ts'
import * as gateway from '../../src/gateway.ts'
import * as http from '../../src/http.ts'
import * as lab from '../../src/lab.ts'
import * as simulate from '../../src/simulate.ts'
import * as testing from '../../src/testing.ts'
import * as threads from '../../src/threads.ts'
import type * as Work from './fixtures/work.ts'

export interface Subject {
  readonly call: (args: unknown[]) => Promise<unknown>
  readonly sample: readonly unknown[]
}

const exported = {
  ...client,
  ...lab,
  ...simulate,
  ...testing,
  ...threads,
  ...http,
  ...gateway,
  ...consoles,
  ...cardumen,
}
const work = new URL('fixtures/work.ts', import.meta.url).href
const nothing = (): undefined => undefined
const bytes = new Uint8Array(1)
const memory = new SharedArrayBuffer(4096)
const map = { capacity: 4, keys: { textBytesMax: 8 }, values: { bytesMax: 8 }, memory }
const sensorOptions = { name: 'sensor', periodMs: 10, read: nothing }
const state = z.object({})
const Echo = cardumen.defineService('echo', { ping: {} })
const Cart = cardumen.defineService('cart', { ping: {} }, { state })
const News = cardumen.defineTopic('news', state)
const Mails = cardumen.defineWork('mails', { send: nothing })

/** The errors that a function has thrown, as opposed to those with which its promise was rejected. */
export const thrownAtOnce = new WeakSet<object>()

function invoke(holder: unknown, method: string, ...args: readonly unknown[]): unknown {
  try {
    return Reflect.apply(Reflect.get(Object(holder), method) as () => unknown, holder, args)
  } catch (error) {
    thrownAtOnce.add(Object(error))
    throw error
  }
}

/** Finds a function by its name in `numbers.txt` or `names.txt`. */
export async function subjectsOf(
  system: cardumen.System,
  home: string,
  owned: AsyncDisposableStack,
): Promise<(name: string) => Subject | undefined> {
  let names = 0
  const newName = (): string => `name-${++names}`
  let inOperation: (context: object) => unknown = nothing
  const served = await system.serve(Echo, { ping: nothing }, { name: 'echo' })
  const carts = await system.serve(Cart, { ping: (_, context) => void inOperation(context) })
  const mails = await system.serve(Mails)
  const run = await system.open(Mails).send.start()
  const segment = await system.segments.create('/segment', { sizeBytes: 4096 })
  const region = await system.map(segment)
  const module = system.import<typeof Work>(work)
  const pool = owned.use(new threads.Pool(work, { threadsMin: 0 }))
  const capability = served.capabilityFor(0)
  await system.files.put('/file', 'text')

  /** An object of each type that has methods. */
  const holders: Record<string, () => unknown> = {
    System: () => system,
    AuditReader: () => system.audit,
    Served: () => served,
    ServedWork: () => mails,
    ServedObjects: () => carts,
    Accepting: () => system.accept(cardumen.defineService(newName(), { ping: {} }), nothing as never),
    Capability: () => capability,
    StandardClient: () => system.standard(capability),
    Directory: () => system.directory,
    SystemLock: () => system.lock(`/${newName()}`),
    SystemSemaphore: () => system.semaphore(`/${newName()}`, 9),
    SignallingSemaphore: () => system.semaphore(`/${newName()}`, 9, { recover: false }),
    SystemEvent: () => system.event('/event'),
    EndedJob: () => run,
    Runs: () => system.runs,
    Queue: () => system.queue('/queue'),
    Schedule: () => system.schedules.get('/schedule'),
    Services: () => system.services,
    Group: () => system.group('/group'),
    TupleSpace: () => system.tuples('/tuples', state),
    Subscription: () => system.subscription(News, 'reader'),
    SubscribedMessages: () => system.subscribe(News, { as: 'reader' }),
    Files: () => system.files,
    FileEdit: () => system.files.edit('/file'),
    FileHandle: () => system.files.open('/file'),
    Segments: () => system.segments,
    Segment: () => segment,
    Region: () => region,
    MemoryBytes: () => region,
    ServedGateway: async () => owned.use(await gateway.serveGateway(system, { port: 0, listen: '127.0.0.1' })),
    TestRun: () => invoke(testing, 'testRun', nothing, []),
    JoinedGroup: () => invoke(system.group(`/${newName()}`), 'join', { onMessage: nothing }),
    ExportedFolder: () => cardumen.exportFolder(system, `${import.meta.dirname}/fixtures`, `/${newName()}`),
    RemoteProgram: () => system.exec(process.execPath, { args: ['--version'] }),
    Protocol: () => lab.protocol({ machine: lab.ricartAgrawala }),
    MachineWorld: () => new simulate.MachineWorld({ seed: 1, names: [] } as never),
    StructType: () => threads.struct({ count: 'int32' }),
    OrderedLocks: () => new threads.OrderedLocks(),
    OrderedLock: () => new threads.OrderedLocks().add(new threads.Lock()),
    Thread: () => started(new threads.Thread(work, 'add')),
    Process: () => started(new threads.Process(work, 'add')),
    Program: () => threads.popen(process.execPath, ['--version']),
    Organisation: () => owned.use(threads.team(work, 'add', { threads: 1 })),
    Condition: async () => {
      const lock = new threads.Lock()
      await lock.acquireAsync()
      return new threads.Condition({ lock })
    },
    Lock: () => new threads.Lock(),
    RLock: () => new threads.RLock(),
    RWLock: () => new threads.RWLock(),
    Semaphore: () => new threads.Semaphore(9),
    Event: () => new threads.Event(),
    Barrier: () => new threads.Barrier(1),
    Once: () => new threads.Once(),
    FileLock: () => new threads.FileLock(`${home}/${newName()}`),
    Channel: () => new threads.Channel(),
    Ring: () => new threads.Ring({ capacityBytes: 64 }),
    BoundedQueue: () => threads.BoundedQueue.ofNumbers({ capacity: 4 }),
    BakeryLock: () => new threads.BakeryLock({ customers: 2 }),
    ResourceManager: () => new threads.ResourceManager({ disks: 1 }),
    ResourceClient: () => new threads.ResourceManager({ disks: 1 }).claim({ disks: 1 }),
    Monitor: () => threads.monitor({}, { look: nothing }),
    LockCustomer: () => new threads.BakeryLock({ customers: 2 }).customer(1),
    CooperativeScheduler: () => new threads.CooperativeScheduler(),
    UserThreads: () => new threads.UserThreads(),
  }

  /** Functions that have no name, or that use their options only in a second call. */
  const calls: Record<string, (...args: never[]) => unknown> = {
    'type ServiceCallOptions': (options) => system.open(Echo).ping(undefined, options),
    'type ObjectCallOptions': (options) => system.open(Cart, '/cart').ping(undefined, options),
    'type ServeOptions': (options) => system.serve(Echo, { ping: nothing }, options),
    'type ObjectServeOptions': (options) =>
      system.serve(cardumen.defineService(newName(), { ping: {} }, { state }), { ping: nothing }, options),
    'type ScheduleOptions': (options) =>
      invoke(system, 'schedule', '/schedule', '0 0 1 1 *', system.open(Mails).send, options),
    'type MapOptions': (options) => invoke(module.add, 'map', [1], options),
    'type TestRunOptions': (options) => invoke(testing, 'testRun', nothing, [], options),
    'type CrashOptions': (options) => invoke(testing, 'checkCrashes', nothing, [], options),
    'System.import': (_, options) => system.import<typeof Work>(work, options).add(),
    'RemoteFunction.with': (options) => module.add.with(options)(),
    'RemoteGenerator.with': (options) => module.count.with(options)(),
    'Startable.with': (options) => invoke(module.add.with(keyed(options)), 'start'),
    'WorkFunction.with': (options) => system.open(Mails).send.with(keyed(options)).start(),
    'FileTransaction.read': (...args) =>
      system.files.transaction(async (files) => await invoke(files, 'read', ...args)),
    'ChangeContext.setAlarm': (_, delayMs) => {
      inOperation = (context) => invoke(context, 'setAlarm', 'ping', delayMs)
      return system.open(Cart, '/cart').ping()
    },
    'Pool.with': (options) => pool.with(options).run('add'),
    'PoolFunction.with': (options) => pool.functions<typeof Work>().add.with(options)(),
    'PoolGenerator.with': (options) => pool.functions<typeof Work>().count.with(options)(),
    'new Sensor': (_, options) => inWorld(home, (world) => Reflect.construct(simulate.Sensor, [world, options])),
    'new Actuator': (_, options: object) =>
      inWorld(home, (world) => {
        const sensor: unknown = Reflect.construct(simulate.Sensor, [world, sensorOptions])
        return Reflect.construct(simulate.Actuator, [world, { ...options, sensor }])
      }),
    'Step.waitForToken': (...args) =>
      inRun(async (step) => invoke(step, 'waitForToken', 'wait', await step.createToken('token'), state, args[3])),
    'SimulationWorld.clients': (client: object) =>
      inWorld(home, (world) => invoke(world, 'clients', [{ ...client, member: world.names[0], next: nothing }])),
    // After a definition, the options come second.
    'Step.receive': (name, ...rest) =>
      inRun((step) =>
        invoke(step, 'receive', rest[0] === state ? name : cardumen.defineMessage('step', state), ...rest),
      ),
    Step: (...args) => inRun((step) => invoke(step, 'apply', undefined, args)),
    'Step.with': (options) => inRun((step) => invoke(step.with(options), 'call', 'child', Mails.send)),
  }

  /** By function, or for all methods of a type. */
  const samples: Record<string, readonly unknown[]> = {
    // The number of members is refused, so no daemon starts.
    up: [{ home, members: -1 }],
    down: [{ home: `${home}/empty` }],
    lend: [{ home, members: -1 }],
    join: [{ home }],
    connectGateway: [system],
    consoleHandler: [system],
    metricsHandler: [system],
    davHandler: [system],
    openApiOf: [Echo],
    defineWork: ['work', { send: nothing }],
    defineScenario: [{}, nothing],
    monitor: [{}, { look: nothing }],
    popen: ['true', []],
    checkOrderedDelivery: [[]],
    explore: [{ bounds: {} }, { nowMs: () => 0 }],
    'new Process': [work, 'add'],
    BakeryLock: [1],
    ResourceManager: [{ disks: 1 }],
    ResourceClient: [{ disks: 1 }],
    'System.run': [work],
    'System.revoke': [capability],
    'Served.opens': [capability],
    'Step.cleanup': [nothing],
    'Directory.enter': ['/other', capability],
    'Directory.chmod': ['/file', []],
    'Runs.completeToken': ['token'],
    'TestRun.send': ['name'],
    offerNetwork: [system, '/network', { destinations: { local: '127.0.0.1:1' } }],
    defineService: ['service', { ping: {} }, { state }],
    defineTopic: ['topic', state],
    serveConsole: [system],
    grant: [system, 'partner', '/file', { rights: ['read'] }],
    serveGateway: [system, { listen: '127.0.0.1' }],
    serveDav: [system, { acceptCapabilities: true }],
    httpHandler: [system, Echo, { acceptLoopback: true }],
    serveHttp: [system, Echo],
    tokenHandler: [system],
    eventsResponse: [run, new Request('http://127.0.0.1/')],
    sendEvents: [run, { headers: {} }, {}],
    simulate: [{ seeds: 1, hosts: 3, shrink: false, traceFile: `${home}/trace` }, nothing],
    checkLinearizable: [[], {}],
    checkSequential: [[], {}],
    checkPram: [[], {}],
    checkDelta: [[], {}, 1],
    checkEventual: [[], {}],
    checkProgress: [[], { faultsEndedMs: 1, withinMs: 1, endedMs: 1 }],
    checkJournals: [home, {}],
    run: ['true', []],
    team: [work, 'add'],
    dispatcher: [work, 'add'],
    acquireAll: [[new threads.RLock()]],
    acquireAllAsync: [[]],
    setPriority: [19],
    measureBlockingCall: [1, 1],
    measureSwitching: ['fifo', 1, 1],
    'Queue.setGroupLimits': ['acme', {}],
    'new RetryAfterError': ['busy'],
    'new Thread': [work, 'count'],
    'new Pool': [work],
    'new Ring': [{ capacityBytes: 64, memory }],
    'new SharedArray': ['int32', 1, { memory }],
    'new ResourceManager': [{ disks: 1 }],
    Step: ['step', nothing],
    'Step.map': ['step', [1], nothing],
    'Step.receive': ['step', state],
    'Step.receiveAny': ['step', { message: state }],
    System: ['/path'],
    'System.serve': [cardumen.defineWork('other', { send: nothing })],
    'System.keep': ['/kept', work],
    'System.createObject': [Cart],
    'System.transaction': [nothing],
    'System.map': [segment],
    'System.schedule': ['/schedule', {}, system.open(Mails).send],
    'System.exec': ['true'],
    'System.lead': ['/leader', {}, nothing],
    'System.publish': [News, {}],
    'System.subscribe': [News, { as: 'reader' }],
    'System.readTopic': [News],
    Directory: ['/file'],
    'Directory.watch': ['/'],
    EndedJob: ['name'],
    Services: ['/kept', work],
    SignallingSemaphore: [1],
    Subscription: ['all'],
    'Subscription.replay': [0],
    TupleSpace: [{}],
    Files: ['/file', '/other'],
    FileEdit: [0, bytes],
    FileHandle: [0, bytes],
    FileTransaction: ['/file'],
    'MemoryBytes.read': [0, 1],
    'MemoryBytes.write': [0, bytes],
    Region: [Uint8Array, 0, 1, nothing],
    'Region.withLock': [system.lock('/lock'), nothing],
    Segments: ['/file'],
    'Segments.create': ['/other', { sizeBytes: 4096 }],
    Once: [nothing],
    Ring: [bytes],
    BoundedQueue: [1],
    'BoundedQueue.ofNumbers': [{ capacity: 4, memory }],
    'BoundedQueue.ofBytes': [1, { capacity: 4, memory }],
    'BoundedQueue.ofValues': [64, { capacity: 4, memory }],
    'new SharedMap': [map],
    SharedMap: [map],
    StructType: [1, { memory }],
    'FileEdit.delete': [0, 1],
    'Files.transaction': [nothing],
    Queue: ['key'],
    'Runs.cancel': [{ tag: 'unused' }],
    'Runs.delete': [{ tag: 'unused' }],
    'Runs.erase': [{ tag: 'unused' }],
    Served: ['member'],
    'TupleSpace.cancel': ['all'],
    'TupleSpace.retry': ['all'],
    Thread: [work, 'count'],
    Condition: [nothing],
    OrderedLocks: [new threads.Lock()],
    'RemoteProgram.kill': ['SIGTERM'],
    'RemoteProgram.resize': [{ columns: 1, rows: 1 }],
    'Step.transaction': ['step', new Pool({ host: home }), nothing],
    'new Sensor': [undefined, sensorOptions],
    'new Actuator': [undefined, { name: 'valve', deadlineMs: 10 }],
    'new MachineWorld': [{ seed: 1, names: [] }],
    protocol: [{ machine: lab.ricartAgrawala }],
    SharedArray: ['int32'],
    UserThreads: ['thread', function* () {}],
  }

  function callOf(name: string): ((args: unknown[]) => unknown) | undefined {
    const [type = '', method] = name.replace('new ', '').split('.')
    const value: unknown = Reflect.get(exported, type)
    const holder = holders[type]
    if (name in calls) return (args) => invoke(calls, name, ...args)
    if (name.startsWith('new ')) return (args) => Reflect.construct(value as new () => unknown, args)
    if (method === undefined) return (args) => invoke(exported, name, ...args)
    if (type === 'Step') return (args) => inRun((step) => invoke(step, method, ...args))
    if (type === 'SimulationWorld') return (args) => inWorld(home, (world) => invoke(world, method, ...args))
    if (Object.hasOwn(Object(value), method)) return (args) => invoke(value, method, ...args)
    return holder && (async (args) => invoke(await holder(), method, ...args))
  }

  return (name) => {
    const call = callOf(name)
    const sample = samples[name] ?? samples[name.replace(/\..*/, '')] ?? []
    return call && { call: async (args) => await call(args), sample }
  }
}

/** A start with a message needs a key. */
function keyed(options: object): object {
  return 'message' in options ? { ...options, key: 'key' } : options
}

function started(task: { start(): unknown }): object {
  task.start()
  return task
}

/** Rejects with the body's own error, which the simulation would only quote. */
async function inWorld(home: string, body: (world: simulate.SimulationWorld) => unknown): Promise<void> {
  const errors: unknown[] = []
  await simulate.simulate({ seeds: 1, shrink: false, traceFile: `${home}/trace` }, async (world) => {
    await Promise.try(body, world).catch((error: unknown) => errors.push(error))
  })
  if (errors.length > 0) throw errors[0]
}

function inRun(body: (step: cardumen.Step) => unknown): Promise<unknown> {
  return testing.testRun(async () => void (await body(cardumen.step)), []).result()
}
