/** Watches must cost etcd little when it is slow or their streams break, and must never skip an event for that. */
import assert from 'node:assert/strict'
import { after, before, describe, it, type TestContext } from 'node:test'
import { revision } from '../../src/base/identifiers.ts'
import { revisionOf } from '../../src/engines/etcd/kv-messages.ts'
import type { Fields } from '../../src/engines/etcd/protobuf.ts'
import { untilChanged } from '../../src/kernel/follow-prefix.ts'
import type { Engine } from '../../src/platform/engine.ts'
import { bytes, described, WatchReader, within } from '../conformance/engine-assertions.ts'
import { until } from '../support/until.ts'
import { EtcdRelay } from './fixtures/etcd-relay.ts'
import { EtcdSystem } from './fixtures/etcd-system.ts'
import { type Etcd, slowWithEtcd, startEtcd } from './fixtures/etcd.ts'

const x = bytes('x')
const resourceExhausted = 8

interface Watching {
  readonly system: EtcdSystem
  readonly relay: EtcdRelay
  readonly engine: Engine
  /** `quiet/`, as etcd knows it. */
  readonly prefix: string
  /** Describes the next batch under `quiet/`. */
  readonly next: Promise<unknown>
}

/** Whether the message is a progress notice of this revision or a later one. A requested one has the watch id -1. */
function isNotice(message: Fields, kind: 'requested' | 'periodic', reached: number): boolean {
  if (message.repeated(11).length > 0 || message.boolean(3) || revisionOf(message) < reached) return false
  return kind === (message.number(2) === -1 ? 'requested' : 'periodic')
}

describe('a quiet watch of etcd', { ...slowWithEtcd, concurrency: true }, () => {
  let etcd: Etcd
  before(async () => (etcd = await startEtcd()))
  after(() => etcd.close())

  async function watching(context: TestContext, on = etcd): Promise<Watching> {
    const owned = new AsyncDisposableStack()
    context.after(() => owned.disposeAsync())
    const relay = owned.use(await EtcdRelay.to(on))
    const system = owned.use(new EtcdSystem(on))
    const engine = await system.open(system.at(relay.endpoint))
    const from = revision((await engine.put('quiet/old', x)) + 1)
    const next = new WatchReader(engine.watch('quiet/', { from })).take(1).then(described)
    // The other watch is that of the engine's thread.
    await until(() => relay.watches === 2, 'both streams')
    return { system, relay, engine, prefix: `${system.layout.rows}quiet/`, next }
  }

  /**
   * Has the quiet watch count exactly this many requested notices, of this revision or a later one, and see nothing else.
   *
   * The watch ignores a notice unless it has asked since it read the previous one. So they pass one at a time.
   */
  async function giveNotices({ relay, engine, prefix }: Watching, count: number, reached: number): Promise<void> {
    let step: 'settling' | 'listening' | 'asked' | 'answered' = 'settling'
    relay.onWatchRequest = (_request, key) => {
      if (key === prefix && step === 'listening') step = 'asked'
    }
    relay.passesOnWatch = (message, key) => {
      if (key !== prefix) return true
      if (step !== 'asked' || !isNotice(message, 'requested', reached)) return false
      step = 'answered'
      return true
    }
    for (let given = 0; given < count; given++) {
      // The first answer follows the previous notice. The second request follows any that the watch sent before it read that.
      await engine.get('any')
      await engine.get('any')
      step = 'listening'
      await until(() => step === 'answered', 'a progress notice')
    }
  }

  async function reconnect({ relay, engine }: Watching): Promise<void> {
    // The answer follows the notices on their connection.
    await engine.get('any')
    const opened = relay.watchesOpened
    relay.passesOnWatch = () => true
    relay.cut()
    await until(() => relay.watchesOpened >= opened + 2, 'new streams')
  }

  it('starts again at the present, instead of having etcd read its history', async (context) => {
    const given = await watching(context)
    const { relay, engine, prefix, next } = given
    const written = await engine.put('busy', x)
    await giveNotices(given, 3, written)
    const starts: number[] = []
    relay.onWatchRequest = (request) => {
      const create = request.message(1)
      if (create.text(1) === prefix) starts.push(create.number(3))
    }
    await reconnect(given)
    await until(() => starts.length > 0, 'the request')
    assert(Math.min(...starts) >= written, `it starts at ${starts.join()}, before ${written}`)
    await engine.put('quiet/new', x)
    assert.deepEqual(await next, [['put quiet/new=x']])
  })

  it('waits for one key on a stream that starts in the present, and finds a change that a broken stream has lost', async (context) => {
    const given = await watching(context)
    const { system, relay, engine } = given
    const after = await engine.put('one', x)
    await engine.put('busy', x)
    const starts: number[] = []
    relay.onWatchRequest = (request) => {
      const create = request.message(1)
      if (create.text(1) === `${system.layout.rows}one`) starts.push(create.number(3))
    }
    relay.passesOnWatch = (message) => message.repeated(11).length === 0
    const changed = untilChanged(engine, 'one', after, context.signal)
    await until(() => starts.length > 0, 'the request')
    await engine.get('any')
    await engine.delete('one')
    await reconnect(given)
    await within(changed, 'the change')
    assert.deepEqual(new Set(starts), new Set([0]))
    await engine.put('quiet/new', x)
    await given.next
  })

  const overtaken: readonly (readonly [
    what: string,
    notices: number,
    change: (engine: Engine) => Promise<unknown>,
    first: string,
  ])[] = [
    ['a new key', 3, (engine) => engine.put('quiet/new', x), 'put quiet/new=x'],
    ['a new value', 3, (engine) => engine.put('quiet/old', bytes('y')), 'put quiet/old=y'],
    ['a deletion', 3, (engine) => engine.delete('quiet/old'), 'delete quiet/old'],
    [
      'a key that came and went',
      2,
      (engine) => engine.put('quiet/new', x).then(() => engine.delete('quiet/new')),
      'put quiet/new=x',
    ],
  ]
  for (const [what, notices, change, first] of overtaken)
    it(`does not skip ${what} that progress notices have overtaken`, async (context) => {
      const given = await watching(context)
      given.relay.passesOnWatch = (_message, key) => key !== given.prefix
      await giveNotices(given, notices, Number(await change(given.engine)))
      await reconnect(given)
      assert.deepEqual(await given.next, [[first]])
    })

  it('outlasts a compaction, by the notices that etcd sends of itself', async (context) => {
    const own = await startEtcd({ flags: ['--experimental-watch-progress-notify-interval=200ms'] })
    const given = await watching(context, own)
    context.after(() => own.close())
    await given.engine.put('busy', x)
    const written = await given.engine.put('busy', x)
    let isNoticed = false
    given.relay.passesOnWatch = (message, key) => {
      isNoticed ||= key === given.prefix && isNotice(message, 'periodic', written)
      return !isNotice(message, 'requested', 0)
    }
    await until(() => isNoticed, 'a progress notice')
    await given.system.compact()
    await reconnect(given)
    await given.engine.put('quiet/new', x)
    assert.deepEqual(await given.next, [['put quiet/new=x']])
  })

  for (const problem of ['goes unanswered', 'is refused because etcd is busy'])
    it(`keeps its stream when a request ${problem}`, async (context) => {
      const { relay, engine, next } = await watching(context)
      const held = relay.next('KV/Txn')
      const written = engine.put('busy', x)
      if (problem !== 'goes unanswered') (await held).refuse(resourceExhausted, 'etcdserver: too many requests')
      await written
      await engine.put('quiet/new', x)
      assert.deepEqual(await next, [['put quiet/new=x']])
      assert.equal(relay.watchesOpened, 2)
    })

  it('moves to another endpoint when its own stays silent', async (context) => {
    using silent = await EtcdRelay.to(etcd)
    using other = await EtcdRelay.to(etcd)
    const system = new EtcdSystem(etcd)
    context.after(() => system[Symbol.asyncDispose]())
    const engine = await system.open(system.at(silent.endpoint, other.endpoint))
    const from = revision((await engine.put('a', x)) + 1)
    const next = new WatchReader(engine.watch('', { from })).take(1)
    await until(() => silent.watches + other.watches === 2, 'both streams')
    silent.onRequest = () => undefined
    silent.passesOnWatch = () => false
    await engine.put('b', x)
    assert.deepEqual(described(await next), [['put b=x']])
    await engine.close()
  })
})
