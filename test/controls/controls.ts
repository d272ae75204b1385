/** The driver of each control. */
import assert from 'node:assert/strict'
import { hash } from 'node:crypto'
import { discardWork } from '../../src/system/discard.ts'
import { pauseWork, resumeWork } from '../../src/core/members/work-pause.ts'
import { untilTime } from './run-kinds.ts'
import type { Piece, Site, Stop } from './site.ts'
import type { Control } from './table.ts'

export interface Scene {
  readonly site: Site
  readonly way: string
  startWorkers(release: string): Promise<void>
  workOff(release: string): Promise<void>
  /** Acts on every piece of work. An error fails only its piece. */
  each(act: (piece: Piece, id: string) => Promise<unknown> | undefined): Promise<void>
}

export interface ControlDriver {
  /** Its forms, of which a play uses one. */
  readonly ways?: readonly string[]
  /** Called before the first worker starts. */
  setUp?(scene: Scene): Promise<void>
  /** Called at the moment, before any control of the play. */
  prepare?(scene: Scene): Promise<void>
  apply(scene: Scene): Promise<void>
  lift?(scene: Scene): Promise<void>
  /** Matches the cause that waiting work must name. */
  readonly cause?: RegExp
  /** Whether it takes back what that earlier control has done. */
  readonly revokes?: (earlier: Control, way: string) => boolean
}

export const firstRelease = '1'
export const noWorker = /\bno (?:live )?(?:worker|member|consumer|daemon|host|code|process|other has taken)/i

const oldKey = hash('sha256', 'old', 'base64')
const newKey = hash('sha256', 'new', 'base64')

const absent = (method: string): never => assert.fail(`The driver of this kind lacks "${method}".`)

async function stopWorkers({ site }: Scene, how: Stop = 'close'): Promise<void> {
  for (const release of [...site.releases]) await site.stopWorkers(release, how)
}

export const controlDrivers: Readonly<Record<Control, ControlDriver>> = {
  cancel: { apply: (scene) => scene.each((piece) => piece.cancel?.(false) ?? absent('cancel')) },
  'cancel by force': { apply: (scene) => scene.each((piece) => piece.cancel?.(true) ?? absent('cancel')) },
  deadline: {
    async apply(scene) {
      await scene.each(async (piece) => {
        await piece.untilOverdue?.()
        await untilTime(scene.site, (await piece.look()).accepted?.deadlineAtMs ?? 0)
      })
      await scene.site.settle()
    },
  },
  /** Work that has not ended yet first fails in all its attempts. */
  retry: {
    apply: ({ site, ...scene }) =>
      scene.each(async (piece, id) => {
        const hasEnded = async () => (await piece.look()).state === 'ended'
        site.ledger.set(id, 'broken')
        await piece.release()
        await site.until(async () => {
          site.ledger.pass(id)
          return await hasEnded()
        }, 'it has failed')
        site.ledger.set(id, 'mended')
        await (piece.retry?.() ?? absent('retry'))
      }),
    revokes: () => true,
  },
  'delete and empty': {
    ways: ['empty', 'remove'],
    apply: (scene) => scene.each((piece) => piece.remove?.(scene.way) ?? absent('remove')),
  },
  /** It waits for cleanups, which need a worker. */
  erase: {
    async apply(scene) {
      if (scene.site.releases.size === 0) await scene.startWorkers(firstRelease)
      await scene.each((piece) => piece.erase?.() ?? absent('erase'))
    },
  },
  'queue pause': {
    apply: (scene) => scene.each((piece) => piece.setPaused?.(true) ?? absent('setPaused')),
    lift: (scene) =>
      scene.each(async (piece) => ((await piece.look()).state === 'ended' ? undefined : piece.setPaused?.(false))),
    cause: /(?:queue .*|It is )paused/i,
  },
  'work pause': {
    async apply({ site }) {
      await site.on((system) => pauseWork(system.internals.member))
      await site.untilHeard()
    },
    async lift({ site }) {
      assert.ok(await site.on((system) => resumeWork(system.internals.member)), 'The pause has ended by itself.')
    },
    cause: /all work is paused/i,
  },
  'close and drain': { ways: ['close', 'drain'], apply: (scene) => stopWorkers(scene, scene.way as Stop) },
  workOff: {
    async apply(scene) {
      if (scene.site.releases.size === 0) await scene.startWorkers(firstRelease)
      for (const release of [...scene.site.releases]) await scene.workOff(release)
      await scene.site.settle()
    },
  },
  'kill -9': { apply: (scene) => stopWorkers(scene, 'kill') },
  'backup and restore': {
    ways: ['a new backup', 'an earlier backup'],
    prepare: ({ site, way }) => (way === 'an earlier backup' ? site.backUp() : Promise.resolve()),
    async apply(scene) {
      if (scene.way === 'a new backup') await scene.site.backUp()
      await stopWorkers(scene)
      await scene.site.restore()
    },
    revokes: (earlier, way) => way === 'an earlier backup' && earlier !== 'work pause' && earlier !== 'deadline',
  },
  migrate: {
    async apply(scene) {
      await stopWorkers(scene)
      await scene.site.migrate()
    },
  },
  rekey: {
    async apply(scene) {
      await stopWorkers(scene)
      await scene.site.rekey()
    },
  },
  /** A rotation adds the new key beside the workers, which then start again with it. */
  encrypt: {
    ways: ['conversion', 'rotation'],
    async setUp({ site, way }) {
      if (way === 'rotation') await site.encrypt?.(oldKey)
    },
    async apply(scene) {
      const { site, way } = scene
      if (way === 'rotation') await site.addKey?.(newKey)
      await stopWorkers(scene)
      const done = way === 'rotation' ? site.keepOnlyKey?.(newKey) : site.encrypt?.(newKey)
      await (done ?? assert.fail('This site has no encryption.'))
    },
  },
  'rollout and rollback': {
    async apply(scene) {
      for (const release of ['2', firstRelease]) {
        const others = [...scene.site.releases]
        await scene.startWorkers(release)
        for (const other of others) await scene.site.stopWorkers(other, 'close')
        await scene.site.settle()
      }
    },
  },
  /** Within a pause of its own, unless there is one already. */
  discard: {
    async apply({ site }) {
      const isOwnPause = await site.on((system) => pauseWork(system.internals.member))
      await site.untilHeard()
      await site.on((system) => discardWork(system))
      if (isOwnPause) await site.on((system) => resumeWork(system.internals.member))
    },
  },
}
