/** What `work check` reads of a system. It joins one of this release, and reads an earlier one without converting it. */
import { recoverWith } from '../../base/cardumen-error.ts'
import { lazyBundleFiles } from '../../compute/node/bundles/sent-code.ts'
import { projectFolderOf } from '../../core/node/local/state-folder.ts'
import { ContentFolder } from '../../core/node/platform/content-folder.ts'
import type { PinnedArchive } from '../../platform/bundle-files.ts'
import type { Engine } from '../../platform/engine.ts'
import type { Contents } from '../../core/contents/client.ts'
import { liveRuns, type SavedRun, savedRunOf } from '../../work/runs/read/inspect.ts'
import type { StandardOptions } from '../shell/command.ts'
import { joinExisting } from '../shell/joined.ts'

type LiveRun = Parameters<typeof savedRunOf>[2]

export interface CheckedState extends AsyncDisposable {
  readonly engine: Pick<Engine, 'get' | 'list'>
  readonly contents: Pick<Contents, 'load'>
  /** Yields only the key of a run that cannot be read. */
  liveRuns(): AsyncIterable<LiveRun | string>
  savedRunOf(run: LiveRun): Promise<SavedRun | undefined>
  packPinned(url: string): Promise<PinnedArchive>
}

export async function openCheckedState(options: StandardOptions): Promise<CheckedState> {
  const system = await joinExisting({ ...options, command: 'work check' }).catch(recoverWith(undefined, 'state-older'))
  if (system === undefined) return await openEarlierState(options)
  const { member, contents } = system.internals
  const { bundles } = system.internals.compute
  return {
    engine: member.engine,
    contents,
    liveRuns: () => liveRuns(member.engine),
    savedRunOf: (run) => savedRunOf(member.engine, contents, run),
    packPinned: (url) => bundles.packPinned(url),
    [Symbol.asyncDispose]: () => system.close(),
  }
}

async function openEarlierState(options: StandardOptions): Promise<CheckedState> {
  const { openEarlierSnapshot, placeOf } = await import('../../system/node/conversion/earlier-system.ts')
  const { earlierLiveRuns, earlierSavedRunOf } = await import('../../work/runs/conversion/inspect.ts')
  const place = placeOf(options)
  const snapshot = await openEarlierSnapshot(place)
  const bundles = lazyBundleFiles({
    stateFolder: place.folder,
    projectFolder: projectFolderOf(place.folder),
    contentFolder: new ContentFolder(place.folder, snapshot.systemId).path,
  })
  return {
    engine: snapshot,
    contents: snapshot,
    liveRuns: () => earlierLiveRuns(snapshot),
    savedRunOf: (run) => earlierSavedRunOf(snapshot, run),
    packPinned: async (url) => await (await bundles.load()).packPinned(url),
    [Symbol.asyncDispose]: () => snapshot[Symbol.asyncDispose](),
  }
}
