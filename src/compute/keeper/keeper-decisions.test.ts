/** The keeper's decisions, on rows that are changed by hand. */
import assert from 'node:assert/strict'
import { describe, test } from 'node:test'
import { slow } from '../../../test/support/effort.ts'
import { fc } from '../../../test/support/seeded-properties.ts'
import { address, type Address, incarnation, memberId } from '../../base/identifiers.ts'
import { type Daemon, decide, type Obstacle, servingCopies } from './keeper-decisions.ts'
import { describeService } from './descriptions.ts'
import type { Contract, Copy, Placement, ReadyRow, ReportRow, ServiceRow, Version } from './rows.ts'
import { launchOf, placementOf } from './service-settings.ts'

function versionOf(number: number): Version {
  const launch = launchOf({}, {}, undefined)
  return { number, module: '/a.ts', bundle: { digest: String(number), sizeBytes: 0 }, holder: String(number), launch }
}

/** The rows of a system, changed by hand. */
class Stage {
  readonly services = new Map<string, ServiceRow>()
  readonly ready = new Map<string, Pick<ReadyRow, 'contracts'>>()
  /** What the copies of each version serve. */
  readonly contracts = new Map<number, readonly Contract[]>()
  readonly reports = new Map<string, ReportRow>()
  readonly daemons = new Map<Address, Daemon>()
  readonly drained = new Set<string>()
  isPaused = false
  nowMs = 1_000_000
  #lives = 0

  constructor(...hosts: readonly string[]) {
    for (const host of hosts) this.boot(host)
  }

  boot(host: string): void {
    const at = address(memberId(host), incarnation(++this.#lives))
    this.daemons.set(at, { address: at, host, isLeaving: false })
  }

  crash(host: string): void {
    for (const daemon of this.daemons.values()) if (daemon.host === host) this.daemons.delete(daemon.address)
    for (const row of this.services.values())
      for (const copy of row.copies) if (copy.host === host) this.ready.delete(copy.id)
  }

  declare(id: string, placement: Partial<Placement> = {}, ...after: readonly string[]): void {
    this.services.set(id, {
      ...{ id, path: `/${id}`, life: '', after: after.map((other) => ({ id: other, path: `/${other}` })) },
      ...{ placement: placementOf(placement), current: versionOf(1), versionsMade: 1 },
      ...{ copies: [], copiesMade: 0, failures: 0, failuresInARow: 0 },
    })
  }

  row(id = 's'): ServiceRow {
    return this.services.get(id) ?? assert.fail(id)
  }

  upgrade(...allowRemoval: readonly string[]): void {
    const number = this.row().versionsMade + 1
    this.services.set('s', {
      ...this.row(),
      next: { ...versionOf(number), upgrade: { allowRemoval } },
      versionsMade: number,
    })
  }

  step(id = 's'): Obstacle | undefined {
    const { row, obstacle } = decide(this.row(id), this)
    this.services.set(id, row)
    return obstacle
  }

  fail({ id }: Copy, wasSteady = false): void {
    this.ready.delete(id)
    this.reports.set(id, { kind: 'failed', how: 'exited with code 1', output: 'TypeError: no\n  at x', wasSteady })
  }

  /** Lets the copy do as it was told. */
  obey({ id, isStopping, daemon, version }: Copy): void {
    if (this.reports.has(id) || !this.daemons.has(daemon)) return
    if (!isStopping) return void this.ready.set(id, { contracts: this.contracts.get(version) ?? [] })
    this.ready.delete(id)
    this.reports.set(id, { kind: 'stopped' })
  }

  settle(id = 's'): void {
    for (let round = 0; round < 10; round++) {
      this.step(id)
      for (const copy of this.row(id).copies) this.obey(copy)
    }
  }

  copies(id = 's'): string {
    const { copies } = describeService(this.row(id), this, this.daemons.size)
    return copies
      .map(({ host, version, state }) => `${host} ${version} ${state}`)
      .toSorted()
      .join(', ')
  }

  why(id = 's'): string {
    const { state, reason } = describeService(this.row(id), this, this.daemons.size)
    return `${state}: ${reason}`
  }
}

describe('the decisions of the keeper', () => {
  test('a service starts when those that it comes after are ready', () => {
    const stage = new Stage('a')
    stage.declare('s', {}, 'db')
    stage.settle()
    assert.equal(stage.why(), 'waiting: /db is not declared')
    stage.declare('db')
    stage.step('db')
    stage.settle()
    assert.equal(stage.why(), 'waiting: /db is not ready')
    stage.settle('db')
    stage.settle()
    assert.equal(stage.copies(), 'a 1 ready')
  })

  test('while all work is paused, running copies stay and no other starts', () => {
    const stage = new Stage('a')
    stage.declare('s')
    stage.settle()
    stage.isPaused = true
    stage.settle()
    assert.equal(stage.copies(), 'a 1 ready')
    stage.crash('a')
    stage.boot('b')
    stage.settle()
    assert.deepEqual([stage.copies(), stage.why()], ['', 'waiting: all work is paused'])
    stage.isPaused = false
    stage.settle()
    assert.equal(stage.copies(), 'b 1 ready')
  })

  test('dependencies in a circle, declared at the same moment, are named', () => {
    const stage = new Stage('a')
    stage.declare('s', {}, 't')
    stage.declare('t', {}, 's')
    assert.equal(stage.why(), 'waiting: its dependencies form a circle: /s after /t after /s')
  })

  test('the pause doubles with each failure in a row, until the keeper gives up at a limit', () => {
    const stage = new Stage('a')
    stage.declare('s', { failuresMax: 5 })
    const pauses: unknown[] = []
    for (let failures = 0; failures < 5; failures++) {
      stage.step()
      for (const copy of stage.row().copies) stage.fail(copy)
      const obstacle = stage.step()
      pauses.push(obstacle?.kind === 'backoff' ? obstacle.leftMs : obstacle?.kind)
      stage.nowMs += 60_000
    }
    assert.deepEqual(pauses, [undefined, 250, 500, 1_000, 'given-up'])
    assert.equal(stage.why(), 'failed: stopped at failure 5 in a row: a copy on a exited with code 1: TypeError: no')
  })

  test('copies that fail together count once, a steady one begins a new count, and a lost host counts not at all', () => {
    const stage = new Stage('a', 'b')
    stage.declare('s', { copies: 8 })
    const counts = [false, false, true, undefined].map((wasSteady) => {
      stage.nowMs += 60_000
      stage.settle()
      if (wasSteady === undefined) stage.crash('a')
      else for (const copy of stage.row().copies) stage.fail(copy, wasSteady)
      stage.step()
      return stage.row().failuresInARow
    })
    assert.deepEqual(counts, [1, 2, 1, 1])
  })

  test('a service that fails twice on one host is tried on another', () => {
    const stage = new Stage('a', 'b')
    stage.declare('s')
    for (let round = 0; round < 6; round++) {
      stage.nowMs += 60_000
      stage.step()
      for (const copy of stage.row().copies) if (copy.host === 'a') stage.fail(copy)
    }
    assert.equal(stage.copies(), 'b 1 starting')
  })

  test('copies are spread again when a host returns, and stay on a drained host only if there is no other', () => {
    const stage = new Stage('a')
    stage.declare('s', { copies: 2, spread: 'hosts' })
    stage.settle()
    stage.boot('b')
    stage.step()
    assert.equal(stage.copies(), 'a 1 ready, a 1 ready, b 1 starting')
    stage.drained.add('a')
    stage.settle()
    stage.drained.add('b')
    stage.settle()
    assert.equal(stage.copies(), 'b 1 ready, b 1 ready')
    assert.equal(stage.why(), 'waiting: no daemon can take a copy: all are leaving or drained')
  })

  test('a service runs only on the hosts that it names', () => {
    const stage = new Stage('a', 'b')
    stage.declare('s', { copies: 2, hosts: ['b'] })
    stage.settle()
    assert.equal(stage.copies(), 'b 1 ready, b 1 ready')
  })

  test('a new version whose second copy fails is dropped without having served', () => {
    const stage = new Stage('a')
    stage.declare('s', { copies: 2 })
    stage.settle()
    const old = stage.row().copies
    stage.upgrade()
    stage.step()
    for (const copy of stage.row().copies) stage.obey(copy)
    stage.step()
    assert.deepEqual(servingCopies(stage.row(), stage), old)
    stage.fail(stage.row().copies[3] ?? assert.fail())
    stage.settle()
    assert.deepEqual(stage.row().copies, old)
    assert.match(stage.why(), /^running: version 2 was rolled back/)
  })

  test('without a limit, restarts go on with the longest pause', () => {
    const stage = new Stage('a')
    stage.declare('s')
    for (let failures = 0; failures < 50; failures++) {
      stage.nowMs += 60_000
      stage.step()
      for (const copy of stage.row().copies) stage.fail(copy)
      stage.step()
    }
    assert.match(stage.why(), /^starting: the pause after failure 50 in a row is 30 s: a copy on a exited/)
  })

  for (const [afterMs, version, why] of [
    [14_999, 1, /^running: version 2 was rolled back: its copy on a exited with code 1: TypeError: no$/],
    [15_000, 2, /^running: a copy on a exited/],
  ] as const)
    test(`a failure ${afterMs} ms after an upgrade leaves version ${version}`, () => {
      const stage = new Stage('a')
      stage.declare('s')
      stage.settle()
      stage.upgrade()
      stage.settle()
      stage.nowMs += afterMs
      stage.step()
      for (const copy of stage.row().copies) stage.fail(copy)
      stage.settle()
      assert.equal(stage.copies(), `a ${version} ready`)
      assert.match(stage.why(), why)
    })

  test('a version that mends one that does not start is never rolled back to it', () => {
    const stage = new Stage('a')
    stage.declare('s', { failuresMax: 1 })
    stage.step()
    for (const copy of stage.row().copies) stage.fail(copy)
    stage.upgrade()
    stage.settle()
    assert.deepEqual([stage.copies(), stage.row().probation], ['a 2 ready', undefined])
  })

  const shop = { service: 'shop', operations: ['buy', 'refund'], hasPath: true }
  const carts = { service: 'carts', operations: ['add'], hasPath: false }
  const changes: readonly (readonly [served: readonly Contract[], allowed: readonly string[], why: RegExp])[] = [
    [[carts, { ...shop, operations: ['refund', 'list', 'buy'] }], [], /^running: undefined$/],
    [
      [carts, { ...shop, operations: ['buy'] }],
      [],
      /rolled back.* serves shop without refund .*--allow-removal refund/,
    ],
    [[carts, { ...shop, operations: ['buy'] }], ['refund'], /^running: undefined$/],
    [[carts, { ...shop, service: 'mail' }], [], /rolled back.* serves mail instead of shop/],
    [[shop], [], /rolled back.* does not serve carts/],
    [[], ['shop', 'carts'], /^running: undefined$/],
  ]
  test('a version takes over only if it serves what the current one does, or may remove it', () => {
    for (const [served, allowed, why] of changes) {
      const stage = new Stage('a')
      stage.contracts.set(1, [shop, carts]).set(2, served)
      stage.declare('s')
      stage.settle()
      stage.upgrade(...allowed)
      stage.settle()
      stage.nowMs += 30_000
      stage.settle()
      assert.match(stage.why(), why)
    }
  })

  test(
    'whatever happens, no decision takes a needed copy away, and the service ends up as declared',
    slow,
    async () => {
      const kinds = ['obey', 'obey', 'obey', 'fail', 'upgrade', 'crash', 'boot', 'drain', 'undrain'] as const
      const events = fc.array(fc.tuple(fc.constantFrom(...kinds), fc.nat(20)), { maxLength: 60, size: 'max' })
      const spreads = fc.constantFrom('hosts', 'members')
      await fc.assert(
        fc.property(fc.integer({ min: 1, max: 4 }), spreads, events, (copies, spread, script) => {
          const stage = new Stage('h0', 'h1')
          stage.declare('s', { copies, spread, failuresMax: 1_000 })
          for (const [kind, pick] of script) {
            const [host, copy] = [`h${pick % 3}`, stage.row().copies[pick % stage.row().copies.length]]
            if (kind === 'obey' || kind === 'fail') {
              if (copy !== undefined) stage[kind](copy)
            } else if (kind === 'drain' || kind === 'undrain') stage.drained[kind === 'drain' ? 'add' : 'delete'](host)
            else stage[kind](host)
            stage.nowMs += 200
            const before = servingCopies(stage.row(), stage).length
            const { fallback } = stage.row().probation ?? {}
            stage.step()
            const isRolledBack = stage.row().current.number === fallback?.number
            assert.ok(isRolledBack || servingCopies(stage.row(), stage).length >= Math.min(before, copies))
            assert.equal(decide(stage.row(), stage).row, stage.row(), 'the next keeper has nothing to add')
          }
          stage.boot('fresh')
          stage.nowMs += 60_000
          stage.settle()
          assert.equal(servingCopies(stage.row(), stage).length, copies)
          assert.equal(stage.row().copies.filter(({ host }) => !stage.drained.has(host)).length, copies)
          assert.deepEqual([stage.row().copies.length, stage.row().next], [copies, undefined])
        }),
        { numRuns: 500 },
      )
    },
  )
})
