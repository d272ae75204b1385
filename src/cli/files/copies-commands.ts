/** What `cardumen verify` and `copies` do and print. */
import { posix } from 'node:path'
import process from 'node:process'
import { usageError } from '../../admin/errors.ts'
import { copiesStateOf, countHosts, type Location, weakestOf } from '../../admin/file-copies.ts'
import { CardumenError, isCardumenError, restated } from '../../base/cardumen-error.ts'
import { visible } from '../../base/safe-text.ts'
import { isServerGone } from '../../base/temporary-errors.ts'
import type { ContentReference } from '../../core/contents/interface.ts'
import { markedPath } from '../../files/storage/inspect.ts'
import {
  forgetRepair,
  readBandwidth,
  repair,
  type RepairOptions,
  setBandwidth,
  type WantedCopies,
} from '../../files/storage/client.ts'
import { copiesMax, type FileStat } from '../../files/storage/interface.ts'
import { mayBeFile } from '../../core/naming/file-objects.ts'
import type { System } from '../../system/system.ts'
import type { StandardOptions } from '../shell/command.ts'
import { exitCode } from '../shell/exit-code.ts'
import { Failures, missingFileHint } from '../shell/print-failure.ts'
import { joinExisting, joinOrCreate } from '../shell/joined.ts'
import { ProgressBar } from '../shell/progress-bar.ts'
import { note, print, styled } from '../shell/terminal.ts'
import { counted, size } from '../../admin/units.ts'
import { type Matches, matchesOf, outermost } from '../shell/typed-paths.ts'

export interface CopiesOptions extends StandardOptions {
  readonly setBandwidth?: number
}

export interface VerifyOptions extends StandardOptions {
  readonly dryRun?: boolean
}

const filesPerPage = 500
const settingsInFlightMax = 32

interface Sources extends Matches {
  readonly failures: Failures
  /** The paths of objects whose servers did not answer. The command does not fail: such files have no copies. */
  readonly unreached: Set<string>
}

type NamedFile = FileStat & { readonly path: string; readonly contents: readonly ContentReference[] }

interface Survey extends Pick<RepairOptions, 'checkedShare' | 'dryRun'> {
  /** True: prints the files that have their copies too. */
  readonly listsAll?: boolean
  readonly json?: boolean | undefined
}

export async function verify({ dryRun, ...options }: VerifyOptions, path: string): Promise<number> {
  await using system = await joinExisting(options)
  const code = await survey(system, await sourcesOf(system, path), { checkedShare: 1, dryRun, json: options.json })
  if (dryRun !== true) await forgetRepair(system.internals.member.engine)
  return code
}

export async function showOrSetCopies(options: CopiesOptions, given?: string, count?: string): Promise<number> {
  const { json } = options
  const copies = Number(count)
  if (count !== undefined && !(/^\d+$/.test(count) && copies >= 1 && copies <= copiesMax))
    throw usageError(`The number of copies must be a whole number from 1 to ${copiesMax}, not "${visible(count)}".`)
  await using system = await (options.setBandwidth === undefined ? joinExisting(options) : joinOrCreate(options))
  const { engine } = system.internals.member
  if (options.setBandwidth !== undefined) await setBandwidth(engine, options.setBandwidth)
  if (given === undefined) {
    const bytesPerSecond = await readBandwidth(engine)
    const limit = Number.isFinite(bytesPerSecond) ? `up to ${size(bytesPerSecond)} a second` : 'without a limit'
    print(json === true ? JSON.stringify({ bytesPerSecond }) : `Repairs send ${limit}.`)
    return exitCode.ok
  }
  const matches = await sourcesOf(system, given)
  if (count === undefined) return await survey(system, matches, { dryRun: true, listsAll: true, json })
  for await (const page of pagesAt(system, matches, settingsInFlightMax))
    await Promise.all(
      page.filter((file) => file.copies !== copies).map((file) => system.files.setCopies(file.capability, copies)),
    )
  if ((await system.internals.contents.currentStore()) !== 'disks')
    note('The number of copies has no effect on a file in a shared store, which keeps its own.')
  return await survey(system, matches, { json })
}

async function sourcesOf(system: System, given: string): Promise<Sources> {
  const failures = new Failures()
  return { ...(await matchesOf(system, given, failures)), failures, unreached: new Set() }
}

async function survey(system: System, matches: Sources, options: Survey): Promise<number> {
  const { listsAll = false, json = false } = options
  const hostCount = await countHosts(system)
  const totals = { files: 0, sizeBytes: 0, lost: 0, short: 0 }
  let totalBytes = 0
  if (process.stderr.isTTY)
    for await (const page of pagesAt(system, matches)) for (const { sizeBytes } of page) totalBytes += sizeBytes
  using bar = new ProgressBar('checking', 100)
  let page = new Map<
    string,
    { readonly file: NamedFile; readonly wanted: WantedCopies; readonly locations: Location<string>[] }[]
  >()
  async function* wantedPages(): AsyncGenerator<WantedCopies[]> {
    for await (const files of pagesAt(system, matches)) {
      const uses = files.flatMap((file) => {
        const locations: Location<string>[] = []
        return file.contents.map((content) => ({ file, locations, wanted: { ...content, copies: file.copies } }))
      })
      page = Map.groupBy(uses, ({ wanted }) => wanted.digest)
      yield [...page.values()].map((equal) =>
        equal.map(({ wanted }) => wanted).reduce((most, each) => (each.copies > most.copies ? each : most)),
      )
    }
  }
  const show = (digest: string, location: Location<string>): void => {
    for (const { file, locations } of page.get(digest) ?? []) {
      locations.push(location)
      if (locations.length < file.contents.length) continue
      const { path, sizeBytes, copies } = file
      const { hosts, store } = weakestOf(locations)
      const state = store === undefined ? copiesStateOf(hosts.length, copies, hostCount) : 'ok'
      totals.files++
      totals.sizeBytes += sizeBytes
      if (state !== 'ok') totals[state]++
      else if (!listsAll) continue
      bar.clear()
      const word = styled(state === 'ok' ? 'green' : 'red', state.padEnd(5))
      const where = state === 'lost' ? '' : `  (${store ?? hosts.join(', ')})`
      const count = store === undefined ? `${hosts.length} of ${copies}` : 'shared'
      print(
        json ? JSON.stringify({ path, state, copies, hosts, store }) : `${word}  ${count}  ${markedPath(path)}${where}`,
      )
    }
    const share = Math.min(1, totals.sizeBytes / Math.max(1, totalBytes))
    bar.show(share, `${size(totals.sizeBytes)} of ${size(totalBytes)}`)
  }
  const { failures, ...copies } = await repair(system.internals, wantedPages(), {
    ...options,
    onContent: ({ digest }, holders) => show(digest, { hosts: holders.map(({ host }) => host).sort() }),
    onShared: ({ digest }, store) => show(digest, { hosts: [], store }),
  })
  bar.clear()
  for (const [host, { message }] of failures) note(`${host}: ${message}`)
  const changes = Object.entries(copies).flatMap(([what, count]) => (count === 0 ? [] : `${count} ${what}`))
  const summary = `${counted(totals.files, 'file')}, ${size(totals.sizeBytes)}: ${totals.lost} lost, ${totals.short} short of copies.`
  print(
    json
      ? JSON.stringify({ ...totals, ...copies })
      : summary + (changes.length > 0 ? ` Copies: ${changes.join(', ')}.` : ''),
  )
  const isOnDisks = (await system.internals.contents.currentStore()) === 'disks'
  if (totals.lost > 0)
    note(
      isOnDisks
        ? 'No running host has an intact copy of a lost file. Start the hosts that are down, or put the file again.'
        : 'Neither the shared store nor a running host has a lost file intact. Put it again, or restore a backup.',
    )
  for (const path of matches.unreached) note(`${visible(path)} cannot be reached; any files below it were not checked.`)
  const isDamageLeft = options.dryRun === true && copies.damaged > 0
  return totals.lost + totals.short > 0 || isDamageLeft ? exitCode.failed : matches.failures.exitCode
}

async function* pagesAt(system: System, matches: Sources, filesMax = filesPerPage): AsyncGenerator<NamedFile[]> {
  let page: NamedFile[] = []
  for (const path of outermost(matches.paths))
    for await (const file of filesAt(system, path, matches)) {
      page.push(file)
      if (page.length < filesMax) continue
      yield page
      page = []
    }
  if (page.length > 0) yield page
}

/** The files that this system stores at or below a path; those of exported folders have no copies. */
async function* filesAt(
  system: System,
  path: string,
  { isPattern: isMatch, unreached }: Sources,
): AsyncGenerator<NamedFile> {
  const store = await system.internals.files.store()
  const { records } = store
  const files = system.files.withoutHashing()
  const top = await files.stat(path).catch((error: unknown) => {
    if (isMatch && isCardumenError(error) && isServerGone(error)) {
      unreached.add(path)
      return undefined
    }
    throw isCardumenError(error, 'name-unknown') ? restated(error, { hint: missingFileHint }) : error
  })
  if (top === undefined) return
  if (!isMatch && top.kind !== 'folder' && !(await records.isOwn(top.capability)))
    throw new CardumenError('wrong-kind', `${visible(path)} is neither a stored file nor a folder.`)
  const noted = new Set<unknown>()
  try {
    for await (const found of top.kind === 'folder' ? files.walk(path) : [{ ...top, path: '' }]) {
      const named = { path: posix.join(path, found.path) }
      if (found.unreachable !== undefined) {
        unreached.add(named.path)
        noted.add(found.unreachable)
      }
      if (!mayBeFile(found.capability) || !(await records.isOwn(found.capability))) continue
      if (found.kind === 'file') yield { ...found, ...named, contents: await store.contentsOf(found) }
      else note(`${visible(named.path)} is left out: its capability does not allow reading, or the file was destroyed.`)
    }
  } catch (error) {
    // A walk ends with the error of the first entry that it could not reach.
    if (!isCardumenError(error) || !noted.has(error.cause)) throw error
  }
}
