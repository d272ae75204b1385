/** `cardumen work runs --purge`. It joins only to waive undos, apply staged starts or name owners, since a full etcd would refuse that. */
import { CardumenError, isCardumenError, restated } from '../../base/cardumen-error.ts'
import { oneLine } from '../../base/safe-text.ts'
import type { NodeReport } from '../../engines/etcd/etcd-inspector.ts'
import type { HostFile } from '../../core/node/hosts/host-file.ts'
import type { PasswordOptions } from '../../core/node/hosts/root-access.ts'
import { stateFolderOf } from '../../core/node/local/state-folder.ts'
import { hostOf } from '../../system/node/joining/open-engine.ts'
import { lastArgument } from '../../os/command-word.ts'
import type { Engine } from '../../platform/engine.ts'
import type { OwedUndo, RunDeletion, RunFilter } from '../../work/run-types.ts'
import { noteOwners } from '../compute/program-owners.ts'
import type { StandardOptions } from '../shell/command.ts'
import { exitCode } from '../shell/exit-code.ts'
import { Interruption } from '../shell/interruption.ts'
import { joinExisting, joinUnlessFull, openExisting } from '../shell/joined.ts'
import { confirmMany } from '../shell/question.ts'
import { note, outputDrained, print } from '../shell/terminal.ts'
import { counted } from '../../admin/units.ts'
import { unlessRemoved } from '../../admin/run-changes.ts'
import { describeRun } from '../../work/runs/read/inspect.ts'
import { stepLabelOf, undoAdviceFor } from './undos-command.ts'
import { knownRunsOfKey, PurgeChoice } from './purge-choice.ts'

interface PurgeOptions extends StandardOptions, PasswordOptions {
  readonly olderThan?: number
  readonly keepChildren?: boolean
  readonly waiveUndos?: boolean
  readonly dryRun?: boolean
  readonly yes?: boolean
}

const noteEveryMs = 10_000
const keptShownMax = 5

export async function purge(options: PurgeOptions, filter: RunFilter, key: string | undefined): Promise<number> {
  await using engine = await openExisting(options)
  await applyStagedStarts(engine, options)
  const named = key === undefined ? undefined : await knownRunsOfKey(engine, key)
  await using system = options.waiveUndos === true ? await joinExisting(options) : undefined
  const choice = new PurgeChoice(engine, { ...options, filter, key, named, waivedBy: system?.internals.member })
  const programs = await choice.programNames()
  const reachesColleague = programs.length > 0 && (await noteOwnersUnlessFull(options, programs))
  // A key or an age says what is meant, however many runs that is.
  const isDeliberate = key !== undefined || ((options.olderThan ?? 0) > 0 && !reachesColleague)
  if (options.dryRun === true || !(isDeliberate || options.yes === true)) {
    const { count, amount } = await preview(choice, options)
    if (options.dryRun === true) {
      note(`This would purge ${amount}. Nothing was changed.`)
      return exitCode.ok
    }
    await confirmMany(`Purge ${amount}?`, count, reachesColleague)
  }
  let result: RunDeletion
  {
    // Ctrl-C must not leave a run with half of its rows.
    using interruption = new Interruption()
    result = await deleteWithProgress(choice, interruption)
    printResult(result, options)
    if (interruption.signal.aborted) return interruption.exitCode
  }
  const owing = result.kept.find(({ reason }) => reason === 'owes-undos')
  if (key !== undefined && result.deleted === 0) {
    note(`${oneLine(key)}: not purged, since ${owing === undefined ? 'it has not ended' : 'undos are owed'}`)
    if (owing !== undefined) note(owingAdviceFor(owing.key, await owedUndosOf(engine, owing.key)))
    return exitCode.failed
  }
  noteKept(result, choice.sparedFailures.size, (key ?? filter.tag ?? filter.prefix ?? filter.text) !== undefined)
  if (owing !== undefined) note(owingAdviceFor(undefined))
  const folder = stateFolderOf(options)
  const host = await hostOf(folder)
  if (host !== undefined) await freeEtcd(folder, host, options)
  return exitCode.ok
}

/** A staged start would otherwise find its key free, and repeat the work of a purged run. */
async function applyStagedStarts(engine: Engine, options: PurgeOptions): Promise<void> {
  if (((await engine.staging?.count()) ?? 0) === 0) return
  await using member = await joinUnlessFull(options)
  await member?.internals.work.runs.committed.apply({ timeoutMs: Infinity })
}

/** Counts what would be purged, and lists it in a dry run. */
async function preview(choice: PurgeChoice, options: PurgeOptions): Promise<{ count: number; amount: string }> {
  const listed = new Set<string>()
  for await (const run of choice.deletableRuns()) {
    listed.add(run.key)
    if (options.dryRun === true) print(options.json === true ? JSON.stringify(run) : oneLine(run.key))
    await outputDrained()
  }
  choice.limitTo(listed)
  const all = new Set(listed)
  const independent = new Set<string>()
  await choice.execute(
    choice.deletion({ onWouldDelete: (each) => all.add(each), onIndependentChild: (each) => independent.add(each) }),
  )
  const unlisted = [...independent].filter((each) => !listed.has(each))
  for (const each of unlisted) note(`This would also purge the independent child ${oneLine(each)}, and free its key.`)
  if (unlisted.length > 0) note('--keep-children spares the children.')
  const children = all.size > listed.size ? `, including ${counted(all.size - listed.size, 'child run')}` : ''
  return { count: all.size, amount: counted(all.size, 'run') + children }
}

async function deleteWithProgress(choice: PurgeChoice, interruption: Interruption): Promise<RunDeletion> {
  const deletion = choice.deletion({
    onIndependentChild: (each) => note(`Purged the independent child ${oneLine(each)}, whose key is free again.`),
    isStopped: () => interruption.signal.aborted,
  })
  using _progress = setInterval(() => note(`Purged ${counted(deletion.result.deleted, 'run')} so far…`), noteEveryMs)
  await choice.execute(deletion)
  return deletion.result
}

/** @param namesRuns - false for a purge that only makes room, which is expected to leave unfinished runs and forks. */
function noteKept({ kept }: RunDeletion, failedCount: number, namesRuns: boolean): void {
  if (failedCount > 0) note(`Kept ${counted(failedCount, 'failed run')}; --state failed purges those.`)
  for (const [reason, runs] of Map.groupBy(kept, (run) => run.reason)) {
    if ((reason === 'not-ended' || reason === 'fork') && !namesRuns) continue
    const keys = runs.slice(0, keptShownMax).map((run) => oneLine(run.key))
    if (runs.length > keptShownMax) keys.push('…')
    note(`Kept ${counted(runs.length, 'run')} (${reason}): ${keys.join(', ')}`)
  }
}

async function noteOwnersUnlessFull(options: PurgeOptions, programs: readonly string[]): Promise<boolean> {
  await using system = await joinUnlessFull(options)
  return system !== undefined && (await noteOwners(system, programs))
}

function printResult({ deleted: purged, waived }: RunDeletion, { json }: PurgeOptions): void {
  print(json === true ? JSON.stringify({ purged, waived }) : `Purged ${counted(purged, 'run')}.`)
  for (const { key, undos } of waived ?? [])
    note(oneLine(`Waived the undos of ${key}: ${undos.map(stepLabelOf).join(', ')}`))
}

async function owedUndosOf(engine: Engine, key: string): Promise<readonly OwedUndo[] | undefined> {
  return (await describeRun(engine, key, { stepsLimit: 0 }).catch(unlessRemoved))?.owedUndos
}

function owingAdviceFor(key: string | undefined, undos?: readonly OwedUndo[]): string {
  return `${undoAdviceFor(key, undos)}\n  or give them up with the run: cardumen work runs --purge --waive-undos ${lastArgument(key ?? 'KEY')}`
}

/** Deleting frees nothing in etcd by itself. An etcd with room is left to its own compaction. */
async function freeEtcd(folder: string, host: HostFile, options: PurgeOptions): Promise<void> {
  const { EtcdInspector, isFilling } = await import('../../engines/etcd/etcd-inspector.ts')
  const { reclaimSpace } = await import('../../engines/etcd/reclaim-space.ts')
  const { rootPassword } = await import('../../core/node/hosts/root-access.ts')
  const { spaceText } = await import('../../admin/host-health.ts')
  const inspect = async (): Promise<NodeReport> => {
    using inspector = new EtcdInspector(host.engine)
    return await inspector.inspect()
  }
  const before = await inspect()
  if (!isFilling(before)) return
  note(`etcd has ${spaceText(before)}. Compacting and defragmenting it…`)
  const password = rootPassword(folder, options)
  const root = password === undefined ? host.engine : { ...host.engine, user: 'root', password }
  const onSkipped = (endpoint: string): void =>
    note(`${endpoint} does not answer; repeat this command when it is back.`)
  const hasRoom = await reclaimSpace(root, onSkipped).catch((error: unknown) => {
    if (password !== undefined || !isCardumenError(error, 'engine-refused')) throw error
    throw restated(error, {
      message: 'The runs are purged, but only the user "root" of etcd can free their space.',
      hint: 'Repeat this command with its password in CARDUMEN_ENGINE_PASSWORD or --password-file.',
    })
  })
  const now = spaceText(await inspect())
  if (hasRoom) return note(`etcd now has ${now}.`)
  throw new CardumenError('disk-full', `etcd is still out of space: it has ${now}.`, {
    hint: 'Purge more runs, or raise quota-backend-bytes on every node, restart the nodes, and repeat this command.',
  })
}
