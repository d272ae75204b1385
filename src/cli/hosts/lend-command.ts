/** `cardumen lend`: prints what `src/system/node/lending/` does. */
import { duration } from '../../admin/units.ts'
import { lend } from '../../system/node/lending/lend.ts'
import { locationOf, stateFolderOf } from '../../core/node/local/state-folder.ts'
import { defineCommand, option, timeOption } from '../shell/command.ts'
import { Interruption } from '../shell/interruption.ts'
import { rememberCapacity } from '../shell/amounts.ts'
import { hostSettingOptions, rememberHostSettings } from '../shell/host-setting-options.ts'
import { daemonOptions } from '../shell/start-daemons.ts'
import { print } from '../shell/terminal.ts'

export const lendCommand = defineCommand({
  name: 'lend',
  summary: 'run members only while this machine is idle',
  description:
    'Starts members when the owner of this machine has been away for a while, and ends them within 5 s of the return. Their durable runs continue on other hosts.\nIt stays in the foreground until Ctrl-C. With etcd, first enrol the machine with "cardumen join --no-start".',
  inputs: [
    timeOption('--after <time>', 'how long the owner must have been away', 300_000),
    option(
      '--idle-command <command>',
      'prints the milliseconds since the owner was last seen (default: watch keyboard, mouse, terminals and cores)',
    ),
    ...daemonOptions,
    ...hostSettingOptions,
  ],
  examples: [
    ['cardumen lend', 'after five idle minutes'],
    ['cardumen lend --after 30m --members 1', 'later, and less'],
  ],
  async run(options) {
    const { after: afterMs, idleCommand: probe, members, threads, logFormat, disk } = options
    const settings = await (await import('../shell/member-settings.ts')).memberSettingsOf(options)
    await rememberHostSettings(options)
    await rememberCapacity(options)
    const { rememberStartsMembers } = await import('../shell/earlier-start.ts')
    rememberStartsMembers(stateFolderOf(options), false)
    using interruption = new Interruption()
    await lend({
      ...{ ...locationOf(options), ...settings, afterMs, signal: interruption.signal },
      ...{ ...(probe !== undefined && { probe }), ...(members !== undefined && { members }) },
      ...{ ...(threads && { threads }), ...(logFormat && { logFormat }), ...(disk && { disk }) },
      onChange({ state, failure }) {
        const inUse = `In use. ${failure ?? `It is lent after ${duration(afterMs)} without its owner.`}`
        print(`${new Date().toISOString().slice(0, 19)}Z  ${state === 'lent' ? 'Lent.' : inUse}`)
      },
    })
  },
})
