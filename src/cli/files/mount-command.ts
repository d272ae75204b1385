/** `cardumen mount` and `cardumen shell`: the system's files for every program. */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs'
import { tmpdir } from 'node:os'
import { delimiter, join, posix } from 'node:path'
import process from 'node:process'
import { fileURLToPath } from 'node:url'
import { usageError } from '../../admin/errors.ts'
import { CardumenError } from '../../base/cardumen-error.ts'
import { visible } from '../../base/safe-text.ts'
import { defaultMountPoint, mountPointOf } from '../../core/node/local/host-settings.ts'
import { engineAddressOf, locationOf, stateFolderOf, variablesFor } from '../../core/node/local/state-folder.ts'
import type { Mount, MountView } from '../../files/node/mount/mount.ts'
import { pastShells } from '../../os/past-shells.ts'
import { siblingModule } from '../../os/sibling-module.ts'
import { announceSystem } from '../shell/chosen-system.ts'
import { argument, defineCommand, option } from '../shell/command.ts'
import { signalExitCode } from '../shell/exit-code.ts'
import { Interruption, onInterruption } from '../shell/interruption.ts'
import { mountPointOption, rememberHostSettings } from '../shell/host-setting-options.ts'
import { note } from '../shell/terminal.ts'
import { isSecret } from '../shell/target.ts'
import { chosenRoot } from './mount-root.ts'

const rootOption = option(
  '--root <folder>',
  'show only this folder of the system: its path, or its capability as cap:…, env:NAME or -',
)

export const mountCommand = defineCommand({
  name: 'mount',
  summary: 'show the files in a local folder',
  description:
    'Shows the files of the system to all your programs on Linux, through FUSE, until it is interrupted or the folder is unmounted. A file is stored when it is closed, and other hosts see it at their next open.',
  inputs: [argument('<folder>', 'an empty or new folder on this machine'), rootOption],
  examples: [
    ['cardumen mount ~/shared', 'until Ctrl-C'],
    ['cardumen mount ~/ana --root /home/ana', 'only that folder'],
  ],
  async run(options, folder: string) {
    await announceSystem(options)
    const { Mount } = await import('../../files/node/mount/mount.ts')
    const root = await chosenRoot(options, options.root)
    using interruption = new Interruption()
    const interrupted = once(interruption.signal, 'abort')
    await using mount = await Mount.at(folder, { ...locationOf(options), ...root, onFailure: note })
    if (options.root === undefined) await linkDefaultPaths(mount, stateFolderOf(options))
    note(`Mounted at ${visible(mount.folder)}. Ctrl-C unmounts it.`)
    if ((await Promise.race([interrupted, mount.ended])) !== false) return interruption.serverExitCode
    throw new CardumenError('closed', `The server of ${visible(mount.folder)} has ended.`, { hint: 'Mount it again.' })
  },
})

export const shellCommand = defineCommand({
  name: 'shell',
  summary: 'start your shell inside the files',
  description:
    'Starts the shell in SHELL in a mount that only it and its programs see, with the commands of Cardumen on its path. It needs Linux with FUSE, but no privileges. The exit code is that of the shell.',
  inputs: [
    argument('[path]', 'the folder of the system to start in (default: /, or that of --my-home)'),
    option('-c, --run <line>', 'run this command line, and end'),
    option('--my-home', 'start in your home in the shared files, and make it ~ as in your programs').conflicts('root'),
    rootOption,
    mountPointOption,
  ],
  examples: [
    ['cardumen shell', 'until you type exit'],
    ['cardumen shell --my-home', 'work in the home that your programs have on every host'],
    ['cardumen shell /projects/zlib -c make', 'one command'],
    ['cardumen shell --root env:ANA', 'with the capability in ANA as /, also for the commands in it'],
  ],
  async run(options, path?: string) {
    if (path !== undefined && isSecret(path))
      throw usageError('PATH is the folder to start in. Give a capability with --root.')
    if (options.root === '-' && options.run === undefined)
      throw usageError('The shell reads its commands from stdin, so give the root as env:NAME, or add -c.')
    await announceSystem(options)
    const { Mount } = await import('../../files/node/mount/mount.ts')
    await rememberHostSettings(options)
    const root = await chosenRoot(options, options.root)
    const home = options.myHome ? await (await import('./own-home.ts')).prepareOwnHome(options) : undefined
    const { checkedMountPoint } = await import('../../files/node/mount/mount-points.ts')
    const mountPoint = await checkedMountPoint(mountPointOf(stateFolderOf(options)))
    await using mount = await Mount.private({ ...locationOf(options), ...root, onFailure: note }, mountPoint)
    void mount.ended.then((wasAsked) => {
      if (!wasAsked) note('The mount has ended. Leave this shell, and start another.')
    })
    const view = await viewOfShell(mount, stateFolderOf(options))
    using commands = commandsFolder()
    const shellArgs = options.run === undefined ? [] : ['-c', options.run]
    // A command that sees this variable would return to the folder where npm was called.
    const { INIT_CWD: _, ...inherited } = process.env
    const own = { PATH: `${commands.path}${delimiter}${process.env['PATH'] ?? ''}`, CARDUMEN_MOUNT: mount.folder }
    const { command, env } = pastShells({
      command: [process.env['SHELL'] || '/bin/sh', ...shellArgs],
      env: {
        ...inherited,
        ...variablesFor(stateFolderOf(options), engineAddressOf(options)),
        ...root.env,
        ...own,
        ...home?.variablesAt(mount.folder),
      },
    })
    const { file, args } = mount.commandLine(command[0] as string, command.slice(1), {
      ...view,
      path: posix.resolve(home?.path ?? '/', path ?? ''),
    })
    const shell = spawn(file, args, { stdio: 'inherit', env })
    // The terminal sends Ctrl-C to the shell itself. An interactive shell ignores SIGTERM.
    using _forwarding = onInterruption((name) => {
      if (name !== 'SIGINT') shell.kill(options.run === undefined ? 'SIGHUP' : name)
    })
    const [code, signal] = (await once(shell, 'exit')) as [number | null, NodeJS.Signals]
    return code ?? signalExitCode(signal)
  },
})

/** The default mount point and the user's path in /tmp lead to the files too, since stored files may contain them. */
async function viewOfShell(mount: Mount, stateFolder: string): Promise<MountView> {
  const { linkOwnPaths } = await import('../../files/node/mount/default-path.ts')
  const { viewOf } = await import('../../files/node/mount/view-paths.ts')
  const { folder } = mount
  const usual = [defaultMountPoint()].filter((each) => !`${each}/`.startsWith(`${folder}/`))
  const wanted = { mountPoint: folder, otherMountPoints: [...usual, ...linkOwnPaths(folder)] }
  return await viewOf(mount, wanted, { stateFolder, chosen: folder, warn: (text) => note(visible(text)) })
}

/** A mount of the whole root at the chosen mount point is where stored paths should lead. */
async function linkDefaultPaths(mount: Mount, stateFolder: string): Promise<void> {
  if (mount.folder !== mountPointOf(stateFolder)) return
  const { linkOwnPaths } = await import('../../files/node/mount/default-path.ts')
  for (const path of linkOwnPaths(mount.folder)) mount.keepLink(path, mount.folder)
}

/** Scripts that start this very installation with this Node, wherever the shell goes. */
function commandsFolder(): Disposable & { readonly path: string } {
  const path = mkdtempSync(join(tmpdir(), 'cardumen-shell-'))
  // dash would drop exported functions. With -p, bash passes them on, and reads no startup file.
  const interpreter = existsSync('/bin/bash') ? '/bin/bash -p' : '/bin/sh'
  for (const [name, entry] of Object.entries(commandEntries())) {
    const [node, running, main] = [process.execPath, `/proc/${process.pid}/exe`, fileURLToPath(entry)].map(
      (word) => `'${word.replaceAll("'", String.raw`'\''`)}'`,
    )
    // The shell may outlive the installation of its Node.
    const fallback = process.platform === 'linux' ? `[ -x ${node} ] || exec ${running} ${main} "$@"\n` : ''
    writeFileSync(join(path, name), `#!${interpreter}\n${fallback}exec ${node} ${main} "$@"\n`, { mode: 0o755 })
  }
  return { path, [Symbol.dispose]: () => rmSync(path, { recursive: true, force: true }) }
}

function commandEntries(): Record<string, URL> {
  return {
    cardumen: siblingModule(import.meta.url, '../main'),
    'cardumen-sh': siblingModule(import.meta.url, '../sh-main'),
  }
}
