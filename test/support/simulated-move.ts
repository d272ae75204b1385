/**
 * Restores or migrates a simulated system onto itself. The snapshot, the backup file, the plan of a restore and the
 * conversion are the production code; only the writing of the target's rows stands in for a server's `Transfer`.
 */
import assert from 'node:assert/strict'
import { rmSync } from 'node:fs'
import { chunksOf } from '../../src/base/chunks.ts'
import { systemFormat } from '../../src/engines/system-format.ts'
import { batchesOf, type Snapshot, withRuns } from '../../src/engines/engine-snapshot.ts'
import { readBackup } from '../../src/engines/sqlite/state-backup.ts'
import { writeSnapshot } from '../../src/engines/sqlite/state-snapshot.ts'
import { entriesBelow } from '../../src/kernel/engine-rows.ts'
import { memberRows } from '../../src/core/node/hosts/host-rows.ts'
import { noteLiveMembers, planRestore, withPlan } from '../../src/system/node/operations/restored-work.ts'
import { type Entry, operationsPerTransactionMax } from '../../src/platform/engine.ts'
import { keyedRunsPrefix } from '../../src/run-store/keyed-runs/run-key-layout.ts'
import { runSnapshotOf } from '../../src/run-store/keyed-runs/keyed-run-snapshot.ts'
import { convertRuns } from '../../src/work/runs/conversion/client.ts'
import type { System } from '../../src/system/system.ts'
import { temporaryFolder } from './temporary-folder.ts'

/** `restore` takes a backup first. */
export type MoveKind = 'restore' | 'migrate'

/** No other member may use runs meanwhile. */
export async function moveSystem(system: System, kind: MoveKind): Promise<void> {
  if (kind === 'migrate') return await replaceRows(system, await snapshotOf(system))
  using folder = temporaryFolder()
  await backUpSystem(system, `${folder.path}/backup.db`)
  await restoreSystem(system, `${folder.path}/backup.db`)
}

export async function backUpSystem(system: System, file: string): Promise<void> {
  rmSync(file, { force: true })
  await writeSnapshot(await snapshotOf(system), file, {})
  noteLiveMembers(file, await entriesBelow(system.internals.member.engine, memberRows.prefix))
}

/** No other member may use runs meanwhile. */
export async function restoreSystem(system: System, file: string): Promise<void> {
  using backup = readBackup(file)
  const plan = await planRestore(backup, (key) => system.internals.member.engine.get(key))
  await replaceRows(system, withPlan(backup, plan))
}

async function lastingRowsOf({ internals }: System): Promise<readonly Entry[]> {
  return (await entriesBelow(internals.member.engine, '')).filter(({ lease }) => lease === undefined)
}

async function snapshotOf(system: System): Promise<Snapshot> {
  const { engine } = system.internals.member
  const rows = await lastingRowsOf(system)
  const revision = await engine.runs.latestVersion()
  const holding = (entries: readonly Entry[]): Snapshot => ({
    systemId: engine.systemId,
    revision,
    format: systemFormat,
    rowCount: entries.length,
    rows: (prefix = '') => entries.filter(({ key }) => key.startsWith(prefix)),
    get: (wanted) => entries.find(({ key }) => key === wanted),
  })
  const others = rows.filter(({ key }) => !key.startsWith(keyedRunsPrefix))
  return withRuns(holding(others), runSnapshotOf(holding(rows)))
}

async function replaceRows(system: System, source: Snapshot): Promise<void> {
  const { engine, clock } = system.internals.member
  for (const some of chunksOf(await lastingRowsOf(system), operationsPerTransactionMax))
    await engine.transact({ then: some.map(({ key }) => ({ kind: 'delete', key })) })
  for await (const batch of batchesOf(source, {}))
    await engine.transact({ then: batch.map(({ key, value }) => ({ kind: 'put', key, value })) })
  await convertRuns({ engine, clock, onProgress: () => undefined, warn: (text) => assert.fail(text) })
}
