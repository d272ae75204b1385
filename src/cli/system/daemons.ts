/** `cardumen up` and `cardumen down`: show the progress and the results of `src/system/node/daemons/`, which does the work. */
import { byName } from '../../admin/shown-members.ts'
import { locationOf, stateFolderOf } from '../../core/node/local/state-folder.ts'
import { rememberCapacity } from '../shell/amounts.ts'
import { defineCommand, jsonOption, option, timeOption } from '../shell/command.ts'
import { hostSettingOptions, rememberHostSettings } from '../shell/host-setting-options.ts'
import { daemonOptions, startDaemons, tellDaemons } from '../shell/start-daemons.ts'
import { note, print, styled } from '../shell/terminal.ts'
import { counted } from '../../admin/units.ts'

export const upCommand = defineCommand({
  name: 'up',
  summary: 'start members on this machine',
  description:
    'Starts members named m1, m2, … that run jobs and programs, and returns when all of them answer.\nMembers that are already running are not changed. On an enrolled host it also starts the agent; --members 0 starts only that.',
  inputs: [
    ...daemonOptions,
    ...hostSettingOptions,
    option(
      '--as-before',
      'start them as they were last started, also through the service of --at-boot; start none after "join --no-start"',
    ),
    jsonOption,
  ],
  examples: [
    ['cardumen up', 'one member per core'],
    ['cardumen up --members 4', 'm1 to m4'],
    ['cardumen down && cardumen up --as-before', 'a restart'],
    ['cardumen up --members 4 --json | jq .[].pid', 'their process ids'],
  ],
  async run(options) {
    const { earlierStart, rememberedSettings, withEarlier } = await import('../shell/earlier-start.ts')
    const folder = stateFolderOf(options)
    const isAsBefore = options.asBefore === true
    if (isAsBefore && !(await hadMembers(folder))) {
      note('This account has started no members here, so nothing has changed.')
      return options.json === true ? print('[]') : undefined
    }
    const before = rememberedSettings(folder)
    await rememberHostSettings(options)
    await rememberCapacity(options)
    const { runningDaemons } = await import('../../core/node/local/daemon-records.ts')
    // On a host that is down, it is a new start, whatever else it changes.
    const keepsOptions = isAsBefore || (rememberedSettings(folder) !== before && runningDaemons(folder).length > 0)
    const ofService = isAsBefore
      ? await (await import('../hosts/boot-service.ts')).startInstalled(folder, options)
      : undefined
    const daemons =
      ofService ?? (await startDaemons(keepsOptions ? withEarlier(options, earlierStart(folder)) : options))
    if (options.json === true) print(JSON.stringify(daemons))
    else tellDaemons(daemons)
  },
})

async function hadMembers(folder: string): Promise<boolean> {
  const [{ startsMembers }, { nodeAtBoot }, { runningDaemons }] = await Promise.all([
    import('../shell/earlier-start.ts'),
    import('../hosts/boot-service.ts'),
    import('../../core/node/local/daemon-records.ts'),
  ])
  return startsMembers(folder) || nodeAtBoot(folder) !== undefined || runningDaemons(folder).length > 0
}

export const downCommand = defineCommand({
  name: 'down',
  summary: 'stop the members that "up" started',
  description:
    'Asks each member that "up" started to leave. It accepts no more work, and may finish what it runs until --timeout.\nSends SIGTERM to a member that does not leave, and then SIGKILL.\nOther hosts, and programs that joined on their own, are not affected. It is not an error if nothing is running.',
  inputs: [
    timeOption('--timeout <time>', 'how long running work may take to finish; 0 interrupts it', 10_000),
    jsonOption,
  ],
  examples: [
    ['cardumen down', 'stop all of them'],
    ['cardumen kill m2 --member', 'stop only one'],
  ],
  async run(options) {
    const { down } = await import('../../system/node/daemons/down.ts')
    const told = new Map<string, string>()
    const onProgress = (name: string, operations: readonly string[]): void => {
      const names = [...new Set(operations)].filter((operation) => !operation.startsWith('member.'))
      const text = names.length === 0 ? '' : `${name} is still running ${names.join(', ')}.`
      if (text !== '' && told.get(name) !== text) note(text)
      told.set(name, text)
    }
    const ended = (await down({ ...locationOf(options), timeoutMs: options.timeout, onProgress })).toSorted(byName)
    if (options.json === true) return print(JSON.stringify(ended))
    const { agentName } = await import('../../core/node/local/daemon-records.ts')
    const members = ended.filter(({ name }) => name !== agentName)
    for (const { name, pid, how } of members)
      print(`${name}  pid ${pid}  ${how === 'asked' ? 'left' : styled('yellow', `ended by ${how}`)}`)
    if (ended.length === 0) note('Nothing was running.')
    else print(`${counted(members.length, 'member')}${members.length < ended.length ? ' and the agent' : ''} stopped.`)
  },
})
