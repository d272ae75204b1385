/**
 * Runs an algorithm between new members of a program's system.
 *
 * They join inside this process, because an object with functions cannot be sent to another. Each has its own sockets.
 */
import { mkdir, mkdtemp, rm } from 'node:fs/promises'
import { join as joinPath } from 'node:path'
import { CardumenError, invalidOption } from '../../base/cardumen-error.ts'
import { memberOf } from '../../base/identifiers.ts'
import { conduct } from '../live/conductor.ts'
import { takePart } from '../live/live-member.ts'
import type { LiveOptions, LiveRun } from '../live/live-run.ts'
import type { Variant } from '../protocol/variant.ts'
import { openDisk } from '../../core/node/platform/folder-disk.ts'
import { join } from '../../system/node/join.ts'
import { installGuards } from '../../simulator/node/guards/guards.ts'
import { engineAddressOf, isEnrolled, locationAt, stateFolderOf } from '../../core/node/local/state-folder.ts'
import { System } from '../../system/system.ts'
import { hasUserCode } from './algorithm-definition.ts'

export async function runLive(system: System, variant: Variant, options: LiveOptions): Promise<LiveRun> {
  if (!(system instanceof System)) throw invalidOption('The argument of run', system, 'the result of await join()')
  const { stateFolder } = system
  const isRemote = system.internals.member.engine.isRemote === true
  const location = { ...locationAt(stateFolder), ...(!isRemote && { engine: '' }) }
  const isSelected = engineAddressOf({}) !== undefined && stateFolderOf(location) === stateFolder
  if (isRemote && !isSelected && !isEnrolled(stateFolder))
    throw new CardumenError(
      'option-invalid',
      'A live run cannot add members to a system that was joined by the option engine.',
      {
        hint: 'Give the address in CARDUMEN_ENGINE instead, or join on an enrolled host.',
      },
    )
  // Installed once, instead of for each step.
  using _ = hasUserCode(variant) ? installGuards() : undefined
  await mkdir(stateFolder, { recursive: true, mode: 0o700 })
  const folder = await mkdtemp(joinPath(stateFolder, 'lab-'))
  try {
    const disk = await openDisk(folder)
    const { violations, ...run } = await conduct(system, variant, {
      ...options,
      members: variant.algorithm.members.usual,
      async launch(setup, onEnded) {
        await using owned = new AsyncDisposableStack()
        const member = await join({ ...location, tags: { lab: memberOf(setup.life) } })
        owned.defer(() => member.close({ timeoutMs: 0 }))
        void member.ended.then(() =>
          onEnded(new CardumenError('member-died', `${memberOf(setup.life)} left the system during the run.`)),
        )
        owned.use(await takePart(member, variant, setup, disk))
        return owned.move()
      },
    })
    const [broken] = violations
    if (broken === undefined) return run
    if (broken.claim === 'rules') throw new CardumenError('rule-broken', broken.text)
    throw new CardumenError(
      'claim-broken',
      `A live run of "${variant.name}" breaks "${broken.claim}"\n  ${broken.text}`,
    )
  } finally {
    await rm(folder, { recursive: true, force: true })
  }
}
