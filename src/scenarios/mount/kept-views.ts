/**
 * A mount has read a folder, in some rounds for so long that it has rechecked it. Then another member changes the folder.
 * The mount must show that at once, or within 31 seconds if only a file's record or capability has changed.
 */
import { Standard } from '../../kernel/standard/standard-service.ts'
import { errnoOf } from '../../files/mount/client.ts'
import type { System } from '../../system/system.ts'
import { pick } from '../../simulator/random-streams.ts'
import { mounts, type Program, type Setting, takeoverMs, type Workload } from './mount-workload.ts'

export const viewsFolder = 'views'

const lateMs = 31_000
const setMs = 5_000

/** What a program sees of a folder with the file `file` and the empty folder `inner`. Null if it is refused. */
interface View {
  readonly names: string
  readonly folderMs: number
  readonly fileMs: number | null
  readonly innerNames: string | null
}

interface Change {
  /** Without it, the other mount sets the folder's time. */
  readonly make?: (system: System, top: string) => Promise<unknown>
  isShown(view: View, before: View): boolean
  readonly isLate?: boolean
}

const changes: Readonly<Record<string, Change>> = {
  'a new name': {
    make: ({ files }, top) => files.put(`${top}/new`, ''),
    isShown: ({ names, folderMs }, before) => names === 'file,inner,new' && folderMs > before.folderMs,
  },
  'a removal': {
    make: ({ files }, top) => files.remove(`${top}/file`),
    isShown: ({ names, folderMs, fileMs }, before) =>
      names === 'inner' && folderMs > before.folderMs && fileMs === null,
  },
  "a folder's time": { isShown: ({ folderMs }) => folderMs === setMs },
  'a revoked folder': {
    make: async (system, top) => (await objectAt(system, `${top}/inner`)).revoke({}),
    isShown: ({ innerNames }) => innerNames === null,
  },
  'a destroyed folder': {
    make: async (system, top) => (await objectAt(system, `${top}/inner`)).destroy(),
    isShown: ({ innerNames }) => innerNames === null,
  },
  "a file's time": {
    make: ({ files }, top) => files.setModified(`${top}/file`, setMs),
    isShown: ({ fileMs }) => fileMs === setMs,
    isLate: true,
  },
  'a revoked file': {
    make: async (system, top) => (await objectAt(system, `${top}/file`)).revoke({}),
    isShown: ({ fileMs }) => fileMs === null,
    isLate: true,
  },
  'a destroyed file': {
    make: async (system, top) => (await objectAt(system, `${top}/file`)).destroy(),
    isShown: ({ fileMs }) => fileMs === null,
    isLate: true,
  },
}

export class KeptViews implements Workload {
  readonly #setting: Setting
  #rounds = 0

  constructor(setting: Setting) {
    this.#setting = setting
  }

  async play(mount: string): Promise<void> {
    const setting = this.#setting
    const { world } = setting
    const path = `/${viewsFolder}/${this.#rounds++}`
    const top = `/home${path}`
    const look = (): Promise<View> => setting.run(mount, (program) => viewOf(program, path))
    const [what, change] = pick(world.random, Object.entries(changes))
    const madeAtMs = world.nowMs
    await world.on('m1', async ({ files }) => {
      await files.put(`${top}/file`, 'text', { parents: true })
      await files.mkdir(`${top}/inner`)
    })
    if (setting.takeoverAtMs() > madeAtMs - takeoverMs) await world.sleep(takeoverMs)
    await look()
    if (world.random.below(4) === 0) await world.sleep(lateMs)
    const before = await look()
    const changedAtMs = world.nowMs
    const { make } = change
    if (make !== undefined) await world.on('m1', (system) => make(system, top))
    else
      await setting.run(mounts.find((other) => other !== mount) as string, ({ kernel, caller, home }) =>
        kernel.change(caller, home + path, { modifiedMs: setMs }),
      )
    if (change.isLate === true) await world.sleep(lateMs)
    let view = await look()
    // During a fault, a folder also shows the times that were read last.
    const mayBeBehind = (): boolean =>
      setting.takeoverAtMs() > changedAtMs - takeoverMs ||
      (world.faults.length > 0 && view.folderMs === before.folderMs)
    if (!change.isShown(view, before) && mayBeBehind()) {
      await world.sleep(takeoverMs)
      view = await look()
    }
    world.expect(change.isShown(view, before), 'visibility', `after ${what}, ${mount} shows ${JSON.stringify(view)}`)
    setting.count(change.isLate === true ? 'shown by a recheck' : 'shown in a kept view')
  }

  judge(): Promise<void> {
    return Promise.resolve()
  }
}

async function objectAt(system: System, path: string) {
  const { capability } = await system.files.stat(path)
  await (await system.internals.files.store()).ensureServed(capability)
  return system.open(Standard, capability)
}

async function viewOf({ kernel, home }: Program, path: string): Promise<View> {
  const top = home + path
  return {
    fileMs: await kernel.stat(`${top}/file`).then(({ modifiedMs }) => modifiedMs, unlessOutage),
    folderMs: (await kernel.stat(top)).modifiedMs,
    names: (await kernel.list(top)).join(),
    innerNames: await kernel.list(`${top}/inner`).then((names) => names.join(), unlessOutage),
  }
}

function unlessOutage(error: unknown): null {
  if (errnoOf(error) !== 'EIO') return null
  throw error
}
