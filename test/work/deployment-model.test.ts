/**
 * Generated deployments against a model. Instances of several releases start, stop and crash in two regions, while a backlog of
 * jobs and several kinds of schedules are live, and customers change theirs.
 */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { defineWork, type ServedWork, type System } from '../../src/cardumen.ts'
import { playOnHosts } from '../../src/simulator/members/fixtures/on-hosts.ts'
import type { World } from '../../src/simulator/members/world.ts'
import { isThorough } from '../support/effort.ts'
import { fc } from '../support/seeded-properties.ts'

interface Release {
  readonly name: string
  /** `region`: each instance takes the queue's name from its configuration. */
  readonly queue: 'a' | 'b' | 'region'
  readonly concurrency: number | undefined
  readonly pattern: string
}

interface Instance {
  readonly release: Release
  readonly region: string
}

const queueOf = ({ release, region }: Instance): string => `/${release.queue === 'region' ? region : release.queue}`

class Model {
  readonly live = new Map<string, Instance>()
  readonly limits = new Map<string, number | undefined>()
  readonly #appeared = new Set<Release>()
  readonly #isNumbered: boolean

  constructor(isNumbered: boolean) {
    this.#isNumbered = isNumbered
  }

  /** The instances of the newest live release. */
  get current(): Instance[] {
    const live = [...this.live.values()]
    return live.filter((each) => !live.some(({ release }) => this.#rankOf(release) > this.#rankOf(each.release)))
  }

  get disagrees(): boolean {
    return new Set(this.current.map(queueOf)).size > 1
  }

  isOlder(release: Release, other: Release): boolean {
    return this.#rankOf(release) < this.#rankOf(other)
  }

  #placeOf(release: Release): number {
    return [...this.#appeared].indexOf(release)
  }

  #rankOf(release: Release): number {
    return this.#isNumbered ? Number(release.name) : this.#placeOf(release)
  }

  /** Returns whether the instance warns that it ranks below a live release which was there first. */
  start(member: string, instance: Instance): boolean {
    const own = instance.release
    this.#appeared.add(own)
    this.live.set(member, instance)
    return [...this.live.values()].some(
      ({ release }) => this.#rankOf(release) > this.#rankOf(own) && this.#placeOf(release) < this.#placeOf(own),
    )
  }

  /** The current release sets the limits of the queues that it uses. Every other queue keeps its limits. */
  settle(): void {
    for (const instance of this.current) this.limits.set(queueOf(instance), instance.release.concurrency)
  }

  /** In a queue that the current release does not use, an older live one may lower the limit to its own. */
  onObserved(queue: string, limit = Infinity): void {
    if (this.current.some((each) => queueOf(each) === queue) || limit >= (this.limits.get(queue) ?? Infinity)) return
    for (const each of this.live.values())
      if (queueOf(each) === queue && each.release.concurrency === limit) this.limits.set(queue, limit)
  }

  /** The queue of a schedule's runs. */
  queueFor(declarer: Instance): string {
    return queueOf(this.disagrees ? declarer : (this.current[0] as Instance))
  }
}

const members = ['m1', 'm2', 'm3']
const named = defineWork<{ job(queue: string): void; where(): void }>('jobs')
const jobMs = 400
const settleMs = 1_000
/** Longer than a lease. */
const crashMs = 12_000

class Deployment {
  readonly #world: World
  readonly #web: System
  readonly #model: Model
  readonly #served = new Map<string, ServedWork>()
  /** By the path of a schedule, the instance that has declared it. Each is declared once, as a customer's would be. */
  readonly #declarers = new Map<string, Instance>()
  /** The jobs that are running, by their queue and member. */
  readonly #running = new Set<{ readonly queue: string; readonly member: string }>()
  readonly #excesses: string[] = []
  readonly #notices: string[] = []
  #hasDisagreed = false
  /** The releases that have declared the shared schedule. */
  readonly #declared = new Set<Release>()
  /** Those whose declaration still counts. A release's first one beside a newer release is a change, which replaces the others. */
  readonly #standing = new Set<Release>()
  #choices = 0
  #isRolledBack = false
  /** The time that `reschedule` has set last. */
  #rescheduled: string | undefined
  /** The time that a request has declared last, and the newest release that has been current since. */
  #chosen: { readonly pattern: string; release: Release } | undefined

  constructor(world: World, web: System, model: Model) {
    this.#world = world
    this.#web = web
    this.#model = model
    web.internals.work.versions.release = 'web-57'
    web.internals.member.notices.add((text) => this.#notices.push(text))
  }

  #workOf(member: string, system: System, instance: Instance) {
    const { concurrency, name } = instance.release
    const job = async (queue: string): Promise<void> => {
      const running = { queue, member }
      const count = [...this.#running.add(running)].filter((each) => each.queue === queue).length
      // A release that is starting or leaving may have the queue before or after the model has.
      const allowed = [...this.#model.current, instance].filter((each) => queueOf(each) === queue)
      const limits = allowed.map(({ release }) => release.concurrency ?? Infinity)
      if (count > Math.max(this.#model.limits.get(queue) ?? Infinity, ...limits))
        this.#excesses.push(`${count} jobs ran in ${queue}, the last on release ${name}`)
      await system.sleep(jobMs)
      this.#running.delete(running)
    }
    const limits = concurrency === undefined ? undefined : { concurrency }
    return defineWork('jobs', { job, where: () => name }, { defaults: { queue: queueOf(instance), limits } })
  }

  async toggle(member: string, instance: Instance, crashes: boolean): Promise<void> {
    await (this.#served.has(member) ? this.#stop(member, crashes) : this.#start(member, instance))
    await this.#world.sleep(settleMs)
    this.#model.settle()
  }

  #start(member: string, instance: Instance): Promise<void> {
    return this.#world.on(member, async (system) => {
      const notices: string[] = []
      const stopListening = system.internals.member.notices.add((text) => notices.push(text))
      const warns = this.#model.start(member, instance)
      const work = this.#workOf(member, system, instance)
      const { where } = system.open(work)
      system.internals.work.versions.release = instance.release.name
      this.#served.set(member, await system.serve(work))
      await system.schedule('/shared', instance.release.pattern, where)
      if (!this.#model.current.includes(instance) && !this.#declared.has(instance.release)) this.#standing.clear()
      this.#standing.add(instance.release)
      this.#declared.add(instance.release)
      await system.schedule('/rescheduled', instance.release.pattern, where)
      const own = `/schedules/${instance.region}`
      if (!this.#declarers.has(own)) await system.schedule(own, '0 0 1 12 *', where)
      this.#declarers.set(own, this.#declarers.get(own) ?? instance)
      stopListening()
      assert.equal(notices.filter((text) => text.includes('ranks below')).length, Number(warns))
    })
  }

  /** A customer's request reaches a live instance, or else the web server, whose release no worker has. */
  async choose(member: string, call: 'schedule' | 'reschedule'): Promise<void> {
    const release = this.#model.current[0]?.release
    if (release === undefined) return
    const pattern = `${++this.#choices} 0 1 12 *`
    await this.#world.on(this.#served.has(member) ? member : 'm4', async (system) => {
      if (call === 'reschedule') await system.schedules.get('/rescheduled').reschedule(pattern)
      else await system.schedule('/chosen', pattern, system.open(named).where)
    })
    if (call === 'reschedule') this.#rescheduled = pattern
    else [this.#chosen, this.#isRolledBack] = [{ pattern, release }, false]
  }

  async #checkPatterns(current: Release): Promise<void> {
    const patternOf = async (path: string): Promise<string> => (await this.#web.schedules.get(path).describe()).pattern
    if (this.#standing.has(current)) assert.equal(await patternOf('/shared'), current.pattern)
    if (this.#rescheduled !== undefined) assert.equal(await patternOf('/rescheduled'), this.#rescheduled)
    const chosen = this.#chosen
    if (chosen === undefined) return
    // A rollback may undo the choice, until the release that it has withdrawn is back.
    if (this.#model.isOlder(current, chosen.release)) this.#isRolledBack = true
    else if (current === chosen.release) this.#isRolledBack = false
    if (this.#isRolledBack) return
    chosen.release = current
    assert.equal(await patternOf('/chosen'), chosen.pattern)
  }

  /** The instance leaves a backlog in its queue. Its member comes back as a new process. */
  async #stop(member: string, crashes: boolean): Promise<void> {
    const served = this.#served.get(member) as ServedWork
    const queue = queueOf(this.#model.live.get(member) as Instance)
    const { job } = this.#web.open(named)
    await Promise.all([0, 1, 2, 3, 4].map(() => job.with({ queue }).start(queue)))
    this.#served.delete(member)
    this.#model.live.delete(member)
    this.#model.settle()
    if (!crashes) await this.#world.on(member, () => served.close())
    this.#world.crash(member)
    for (const running of this.#running) if (running.member === member) this.#running.delete(running)
    await this.#world.sleep(crashMs)
    await this.#world.restart(member)
  }

  async check(): Promise<void> {
    const [web, model] = [this.#web, this.#model]
    assert.deepEqual(this.#excesses, [])
    for (const queue of ['/a', '/b', '/eu', '/us']) {
      const { concurrency } = await web.queue(queue).describe()
      model.onObserved(queue, concurrency)
      assert.equal(concurrency, model.limits.get(queue), `the limit of ${queue}`)
    }
    const release = model.current[0]?.release
    if (release === undefined) return
    await this.#checkPatterns(release)
    for (const [path, declarer] of this.#declarers) {
      const { queue } = await (await web.schedules.get(path).runNow()).describe()
      assert.equal(queue, model.queueFor(declarer), `the queue of ${path}`)
    }
    assert.equal(await web.open(named).where(), release.name)
    this.#hasDisagreed ||= model.disagrees
    assert.equal(this.#notices.length, Number(this.#hasDisagreed), this.#notices.join('\n'))
  }
}

/** The first hash has a letter: until one has, nothing tells a hash from a number. */
const hashes = fc
  .shuffledSubarray(['8351902', '2046917', '0412876', '5fd03c8'], { minLength: 3, maxLength: 3 })
  .map((rest) => ['e41b7a0', ...rest])
const numbers = fc.shuffledSubarray(['7', '12', '412', '2046917', '8351902'], { minLength: 4, maxLength: 4 })
const settings = fc.record({
  queue: fc.constantFrom('a', 'b', 'region', 'region'),
  concurrency: fc.constantFrom(1, 1, 3, undefined),
})
const event = fc.record({
  member: fc.constantFrom(...members),
  /** Undefined: the release of the latest start. */
  release: fc.option(fc.nat(3), { nil: undefined, freq: 3 }),
  region: fc.constantFrom('eu', 'us'),
  crashes: fc.boolean(),
})
/** What a customer asks for after an event, and which member takes it. */
const request = fc.option(
  fc.tuple(fc.constantFrom(...members), fc.constantFrom('schedule', 'schedule', 'reschedule')),
  { freq: 2 },
)

it('jobs, limits and schedules follow the model of deployments', () =>
  fc.assert(
    fc.property(
      fc.oneof(hashes, numbers),
      fc.array(settings, { minLength: 4, maxLength: 4 }),
      fc.array(event, { minLength: 8, maxLength: 14 }),
      fc.array(request, { minLength: 14, maxLength: 14 }),
      (names, chosen, events, requests) => {
        const releases = chosen.map((each, at) => ({ ...each, name: `${names[at]}`, pattern: `0 0 ${at + 1} 7 *` }))
        const play = async (world: World, web: System): Promise<void> => {
          const deployment = new Deployment(world, web, new Model(!names.includes('e41b7a0')))
          let latest = 0
          for (const [at, { member, release = latest, region, crashes }] of events.entries()) {
            latest = at === 0 ? 0 : release
            await deployment.toggle(member, { release: releases[latest] as Release, region }, crashes)
            await deployment.check()
            const asked = requests[at]
            if (asked) await deployment.choose(...asked)
          }
        }
        return playOnHosts((world) => world.on('m4', (web) => play(world, web)), { members: 4, hosts: 1, sites: 1 })
      },
    ),
    { numRuns: isThorough ? 100 : 4, endOnFailure: true },
  ))
