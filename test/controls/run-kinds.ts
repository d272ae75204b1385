/** The drivers of the kinds of work that are durable runs. */
import assert from 'node:assert/strict'
import { recoverWith } from '../../src/base/cardumen-error.ts'
import { sqlPartitionPrefix } from '../../src/platform/staging.ts'
import { existingRun, runPartitionOf } from '../../src/work/runs/state/rows.ts'
import type { RunDescription, RunHandle, RunStatus, RunSummary } from '../../src/work/run-types.ts'
import type { System } from '../../src/system/system.ts'
import { attempts, backlog, backoff, blockerOf, Go, queueOf, shop } from './fixtures/application.ts'
import { type Facts, type KindDriver, type OpenTransaction, type Piece, type Site, type Terms } from './site.ts'
import { moments } from './table.ts'

const person = 'ana'

function optionsOf({ id, deadlineMs }: Terms) {
  return { queue: queueOf(id), tags: [id], carried: person, deadlineMs, attempts, backoff }
}

interface RunForm {
  readonly effects: readonly string[]
  /** Resolves to undefined while there is no run. Default: the id. */
  readonly keyIn?: (system: System) => Promise<string | undefined>
  /** The run that is cancelled and retried in its place. */
  readonly parent?: string
  readonly stateOf?: (run: RunDescription) => Facts['state']
  readonly isWatched?: true
  readonly isShared?: boolean
}

const stateOfRun = ({ state }: RunSummary): Facts['state'] => {
  if (state === 'done') return 'done'
  return state === 'failed' || state === 'cancelled' ? 'ended' : 'open'
}

export function causeOf({ problem = '', pause = '' }: { problem?: string; pause?: string }): string {
  return `${problem} ${pause}`.trim()
}

async function currentStatusOf(run: RunHandle): Promise<RunStatus> {
  for await (const status of run.watch()) return status
  return assert.fail('The watch has ended without a status.')
}

async function factsOf(system: System, key: string, { stateOf = stateOfRun, isWatched }: RunForm): Promise<Facts> {
  const watched = isWatched && (await currentStatusOf(system.runs.get(key)))
  const run = { ...(await system.runs.get(key).describe()), ...watched }
  const { row } = await existingRun(system.internals.member.engine, key)
  const listed = (await Array.fromAsync(system.runs.list({ prefix: key }))).find((each) => each.key === key)
  const { carried, deadlineAtMs } = run
  const used = { failures: (run.attempt ?? 1) - 1, crashes: row.losses }
  return {
    state: stateOf(run),
    accepted: { key: run.key, person: carried, deadlineAtMs, attempts: run.attempts, ...used },
    causes: { 'describe()': causeOf(run), 'runs.list': causeOf(listed ?? {}) },
  }
}

function runPiece(site: Site, { id, moment, deadlineMs }: Terms, form: RunForm): Piece {
  const { effects, keyIn = () => Promise.resolve(id), parent } = form
  const target = async (system: System) => system.runs.get(parent ?? (await keyIn(system)) ?? assert.fail('no run'))
  return {
    effects,
    release: () =>
      site.on(async (system) => {
        site.ledger.set(blockerOf(id), 'open')
        const key = moment === 'between' ? await keyIn(system) : undefined
        if (key === undefined) return
        await system.runs
          .get(key)
          .send(Go)
          .catch(recoverWith(undefined, 'run-unknown', 'run-ended', 'run-cancelling'))
      }),
    look: () =>
      site.on(async (system) => {
        const key = await keyIn(system)
        const gone: Facts = { state: 'ended', causes: {} }
        return key === undefined ? gone : await factsOf(system, key, form).catch(recoverWith(gone, 'run-unknown'))
      }),
    async listed() {
      const key = await site.on(keyIn)
      if (key === undefined) return {}
      const lines = (await site.command?.('work', 'runs', `--prefix=${key}`, '--json'))?.match(/.+/g) ?? []
      const runs = lines.map((line) => JSON.parse(line) as RunSummary)
      return { 'work runs': causeOf(runs.find((run) => run.key === key) ?? {}) }
    },
    cancel: (force) => site.on(async (system) => await (await target(system)).cancel({ force })),
    retry: () =>
      site.on(async (system) => {
        const run = await target(system)
        await run.result().catch(() => undefined)
        const renewed = parent === undefined && { deadlineMs }
        await run.retry({ ...renewed, onUnchanged: ({ message }) => assert.fail(message) })
      }),
    remove: (way) =>
      site.on(async (system) => {
        const key = (await keyIn(system)) ?? assert.fail('no run')
        const { deleted, kept } = await system.runs.delete(key)
        assert.ok(deleted > 0 || kept.some((each) => each.key === key), 'The deletion has not said what it keeps.')
        if (way === 'empty') await system.queue(queueOf(id)).empty()
        else await system.queue(queueOf(id)).remove(key)
      }),
    erase: () =>
      site.on(async (system) => {
        const key = await keyIn(system)
        await system.runs.erase({ tag: id })
        for (const erased of [parent, form.isShared === true ? undefined : key])
          if (erased !== undefined) await assert.rejects(system.runs.get(erased).describe(), { code: 'run-unknown' })
      }),
    setPaused: (isPaused) => site.on((system) => system.queue(queueOf(id))[isPaused ? 'pause' : 'resume']()),
  }
}

/** Fills the queue if the run is to stay queued, starts the run, and waits until it has reached its moment. */
async function beginRun(
  site: Site,
  terms: Terms,
  form: RunForm,
  start: (system: System) => Promise<unknown>,
): Promise<Piece> {
  const { id, moment } = terms
  const { ledger } = site
  const piece = runPiece(site, terms, form)
  const limits = moment === 'queued' ? { concurrency: 1 } : {}
  await site.on((system) => system.queue(queueOf(id), limits).describe())
  if (moment === 'queued') {
    await site.on((system) =>
      system
        .open(shop)
        .block.with({ queue: queueOf(id) })
        .start(blockerOf(id)),
    )
    await site.until(() => ledger.begun(blockerOf(id)) > 0, 'its queue is full')
  }
  await site.on(start)
  await site.until(async () => (await piece.look()).accepted !== undefined, 'the run exists')
  if (moment === 'queued') return piece
  const hasEnded = async () => (await piece.look()).state !== 'open'
  await site.until(async () => ledger.begun(id) > 0 || (await hasEnded()), 'its first effect begins')
  if (moment === 'running') return piece
  ledger.pass(id)
  const isWaiting = async (system: System): Promise<boolean> => {
    const { awaiting } = await system.runs.get((await form.keyIn?.(system)) ?? id).describe()
    return awaiting?.messages?.includes('go') === true
  }
  await site.until(async () => (await site.on(isWaiting)) || (await hasEnded()), 'it waits for its message')
  return piece
}

async function keyOfFunction(system: System, functionName: string, tag: string): Promise<string | undefined> {
  return (await Array.fromAsync(system.runs.list({ tag }))).find((run) => run.functionName === functionName)?.key
}

const oneEffect = { effects: ['only'] }
const twoEffects = { effects: ['first', 'second'] }

export const job: KindDriver = {
  moments: ['queued', 'running'],
  begin: (site, terms) =>
    beginRun(site, terms, oneEffect, (system) =>
      system
        .open(shop)
        .job.with({ ...optionsOf(terms), key: terms.id })
        .start(terms),
    ),
}

/** Quick jobs make the worker claim ahead, and then a long one takes its only slot. */
export const heldJob: KindDriver = {
  moments: ['queued'],
  isTimed: true,
  async begin(site, terms) {
    const { id } = terms
    const queue = queueOf(id)
    const start = (system: System) =>
      system
        .open(backlog)
        .job.with({ ...optionsOf(terms), key: id })
        .start(terms)
    await site.on(async (system) => {
      const work = system.open(backlog)
      await system.queue(queue).pause()
      for (let count = 0; count < 12; count++) await work.nothing.with({ queue }).start()
      await work.block.with({ queue }).start(blockerOf(id))
      await start(system)
      await system.queue(queue).resume()
    })
    await site.until(() => site.ledger.begun(blockerOf(id)) > 0, 'the slot is taken')
    // A slow worker may give the long job back, and keep the later one. That then has no effect, and is started again.
    if (site.ledger.is(id, 'early'))
      await site.on(async (system) => {
        await system.runs.get(id).result()
        await system.runs.delete(id)
        await start(system)
      })
    return runPiece(site, terms, oneEffect)
  },
}

function workflowKind(name: 'workflow' | 'declared'): KindDriver {
  return {
    moments,
    begin: (site, terms) =>
      beginRun(site, terms, twoEffects, (system) =>
        system
          .open(shop)
          [name].with({ ...optionsOf(terms), key: terms.id })
          .start(terms),
      ),
  }
}

export const workflow = workflowKind('workflow')
export const declaredWorkflow = workflowKind('declared')

/** Its state is what a watcher says. */
export const watchedWorkflow: KindDriver = {
  moments,
  begin: (site, terms) =>
    beginRun(site, terms, { ...twoEffects, isWatched: true }, (system) =>
      system
        .open(shop)
        .checked.with({ ...optionsOf(terms), key: terms.id })
        .start(JSON.stringify(terms)),
    ),
}

function childKind(onConflict: 'fail' | 'use-existing'): KindDriver {
  return {
    moments,
    begin(site, terms) {
      const parent = `parent-of-${terms.id}`
      return beginRun(site, terms, { ...twoEffects, parent, isShared: onConflict === 'use-existing' }, (system) =>
        system
          .open(shop)
          .parent.with({ key: parent, tags: [terms.id], carried: person })
          .start(terms, onConflict),
      )
    },
  }
}

export const child = childKind('fail')
export const sharedChild = childKind('use-existing')

export const undo: KindDriver = {
  moments: ['running'],
  async begin(site, terms) {
    const stateOf = (run: RunDescription): Facts['state'] => {
      if (stateOfRun(run) === 'open') return 'open'
      return run.owedUndos === undefined ? 'done' : 'ended'
    }
    const piece = await beginRun(site, terms, { ...twoEffects, stateOf }, (system) =>
      system
        .open(shop)
        .saga.with({ ...optionsOf(terms), key: terms.id, attempts: 1 })
        .start(terms),
    )
    return {
      ...piece,
      retry: () => site.on((system) => system.runs.get(terms.id).retryUndos()),
      /** The erasure waits for the undos, so their gate opens once it has had the time to cut them off. */
      async erase() {
        const wasOpen = (await piece.look()).state === 'open'
        await Promise.all([piece.erase?.(), site.settle().then(() => site.ledger.set(terms.id, 'open'))])
        const undone = piece.effects.filter((name) => site.ledger.finished(terms.id, name) > 0)
        if (wasOpen) assert.deepEqual(undone, piece.effects, 'The erasure has not waited for the undos.')
      },
    }
  },
}

export const failureHandler: KindDriver = {
  moments,
  begin(site, terms) {
    const keyIn = (system: System) => keyOfFunction(system, 'handle', terms.id)
    return beginRun(site, terms, { ...twoEffects, keyIn }, (system) =>
      system
        .open(shop)
        .fail.with({ tags: [terms.id], carried: person })
        .start(terms),
    )
  },
}

export const scheduleInstant: KindDriver = {
  moments: ['queued', 'running'],
  isTimed: true,
  async begin(site, terms) {
    const { id, moment } = terms
    const path = `/schedules/${id}`
    const keyIn = (system: System) => keyOfFunction(system, 'job', id)
    const declare = (system: System, pattern: string | { every: number }) =>
      system.schedule(path, pattern, system.open(shop).job.with(optionsOf(terms)), { args: [terms], runsMax: 1 })
    if (moment === 'running')
      return await beginRun(site, terms, { ...oneEffect, keyIn }, (system) => declare(system, { every: 1_000 }))
    const dueAtMs = await site.on(async (system) => {
      const due = new Date(system.clock.wallMs() + site.leadMs)
      await declare(system, `${due.getUTCSeconds()} * * * * *`)
      return due.getTime()
    })
    const piece = runPiece(site, terms, { ...oneEffect, keyIn })
    const lookAtSchedule = async (system: System): Promise<Facts> => {
      const schedule = await system.schedules.get(path).describe().catch(recoverWith(undefined, 'name-unknown'))
      return schedule ? { state: 'open', causes: { 'describe()': causeOf(schedule) } } : { state: 'ended', causes: {} }
    }
    return {
      ...piece,
      release: () => untilTime(site, dueAtMs),
      look: async () => ((await site.on(keyIn)) === undefined ? await site.on(lookAtSchedule) : await piece.look()),
      remove: () => site.on((system) => system.schedules.get(path).remove()),
    }
  },
}

function stagedKind(
  start: (system: System, transaction: OpenTransaction, terms: Terms) => Promise<unknown>,
  partitionOf: (id: string) => string,
): KindDriver {
  return {
    moments: ['queued'],
    fits: (site) => site.inTransaction !== undefined,
    async begin(site, terms) {
      const { id } = terms
      await site.on((system) => system.queue(queueOf(id), { concurrency: 1 }).describe())
      await site.on((system) =>
        system
          .open(shop)
          .block.with({ queue: queueOf(id) })
          .start(blockerOf(id)),
      )
      await site.until(() => site.ledger.begun(blockerOf(id)) > 0, 'its queue is full')
      const latestDeadline = () => site.on((system) => Promise.resolve(system.clock.wallMs() + terms.deadlineMs))
      const earliestMs = await latestDeadline()
      const letApply = await site.inTransaction?.((system, transaction) => start(system, transaction, terms))
      const deadlineAtMs = await latestDeadline()
      const piece = runPiece(site, terms, oneEffect)
      const isStaged = () =>
        site.on(
          async ({ internals }) =>
            (await internals.member.engine.staging?.read())?.some(({ partition }) =>
              partition.startsWith(partitionOf(id)),
            ) === true,
        )
      assert.ok(await isStaged(), 'The start has taken effect by itself.')
      const asked = { key: id, person, deadlineAtMs, attempts, failures: 0, crashes: 0 }
      return {
        ...piece,
        async release() {
          letApply?.()
          await site.until(async () => !(await isStaged()), 'the start has taken effect')
          await piece.release()
        },
        async look() {
          if (await isStaged()) return { state: 'open', accepted: asked, causes: {} }
          const { accepted, ...facts } = await piece.look()
          // The deadline counts from some moment of the call.
          const { deadlineAtMs: atMs = 0 } = accepted ?? {}
          const isAsAsked = accepted !== undefined && atMs >= earliestMs && atMs <= deadlineAtMs
          return { ...facts, accepted: isAsAsked ? { ...accepted, deadlineAtMs } : accepted }
        },
      }
    },
  }
}

export const stagedStart = stagedKind(
  (system, transaction, terms) =>
    system
      .open(shop)
      .job.with({ ...optionsOf(terms), key: terms.id, transaction: transaction.handle })
      .start(terms),
  runPartitionOf,
)

const stagedFromSql = stagedKind(
  (_, transaction, terms) => transaction.startFromSql('shop', 'job', [terms], { ...optionsOf(terms), key: terms.id }),
  () => sqlPartitionPrefix,
)

export const sqlStart: KindDriver = { ...stagedFromSql, beginsLast: true }

export async function untilTime(site: Site, atMs: number): Promise<void> {
  await site.on((system) => system.sleep(Math.max(0, atMs - system.clock.wallMs())))
}
