/**
 * Starts and ends mounts.
 *
 * A process of its own serves each mount, so the caller can use the files without waiting for itself. Node can neither call
 * mount(2) nor receive a descriptor, so a launcher mounts the folder, and then becomes the server with /dev/fuse as its
 * descriptor 3. The server ends when its standard input does.
 */
import { type ChildProcessWithoutNullStreams, execFile, spawn } from 'node:child_process'
import { closeSync, mkdirSync, openSync, readdirSync, realpathSync, statfsSync, symlinkSync } from 'node:fs'
import { endianness } from 'node:os'
import { basename, dirname, join, resolve } from 'node:path'
import process from 'node:process'
import { createInterface } from 'node:readline'
import { fileURLToPath } from 'node:url'
import { CardumenError } from '../../../base/cardumen-error.ts'
import { attempt, messageOf } from '../../../base/thrown.ts'
import { siblingModule } from '../../../os/sibling-module.ts'
import { defaultMountPoint } from '../../../core/node/local/host-settings.ts'
import { mountType, systemFolderOf } from '../../../core/node/local/mount-table.ts'
import {
  engineAddressOf,
  stateFolderOf,
  type SystemLocation,
  variablesFor,
} from '../../../core/node/local/state-folder.ts'
import { isHold, putLink } from './default-path.ts'
import { programDelays } from './program-delays.ts'
import type { UnstoredDetails } from '../../mount/interface.ts'
import { ownNodeForLauncher } from '../../../os/own-node.ts'

/** The exit code of a launcher or server that has met a lasting obstacle. It is EX_CONFIG of sysexits.h. */
export const cannotMountCode = 78
/** The exit code of a detached program's server that has met an outage. It is EX_TEMPFAIL. */
export const outageCode = 75

const toolMsMax = 10_000
const startMsMax = 60_000
const linkCheckMs = 2_000
const davHint = 'Without FUSE, "cardumen dav" serves the same files over WebDAV.'
const userNamespace = ['--user', '--map-current-user', '--keep-caps']
const mountNamespace = ['--mount', '--propagation', 'slave']

/** Both launchers take the source, the folder and the server's command line. `mount` exits with 1 or 32 if it is refused. */
const mountScript = `exec 3<>/dev/fuse &&
mount -icn -t ${mountType} -o "fd=3,rootmode=40000,user_id=$(id -u),group_id=$(id -g),default_permissions,nosuid,nodev,noatime" "$1" "$2" ||
case $? in 1|32|127) exit ${cannotMountCode};; *) exit 1;; esac
shift 2 && exec "$@"`
/** A second descriptor would keep the mount alive after the server has closed it, and the server would then wait for itself. */
const fusermountScript = String.raw`import os, socket, subprocess, sys
ours, theirs = socket.socketpair()
source = sys.argv[1].replace('\\', '\\\\').replace(',', '\\,')
command = ['fusermount3', '-o', 'default_permissions,noatime,subtype=cardumen,fsname=' + source, '--', sys.argv[2]]
if subprocess.call(command, pass_fds=[theirs.fileno()], env=dict(os.environ, _FUSE_COMMFD=str(theirs.fileno()))): sys.exit(1)
device = int.from_bytes(ours.recvmsg(1, socket.CMSG_LEN(4))[1][0][2], sys.byteorder)
os.dup2(device, 3)
os.close(device)
os.execv(sys.argv[3], sys.argv[3:])`
/**
 * Takes a folder and a command line, and makes sure that the folder exists in this namespace.
 *
 * If this user cannot create it, a tmpfs with the same entries covers the folder above, which stays reachable as the
 * current folder. Programs have no right to write into the tmpfs, where their files would be lost.
 */
const folderScript = `parent=\${1%/*}
if ! (umask 022 && mkdir -p "$1") && cd "$parent" && mount -n -t tmpfs -o mode=555 tmpfs "$parent" && mkdir -m 755 "$1"; then
  for entry in * .[!.]* ..?*; do
    twin=$parent/$entry
    if [ "$twin" = "$1" ]; then continue
    elif [ -L "./$entry" ]; then cp -P "./$entry" "$twin"
    elif [ -d "./$entry" ]; then mkdir "$twin" && mount -cn --rbind "./$entry" "$twin"
    elif [ -e "./$entry" ]; then touch "$twin" && mount -cn --bind "./$entry" "$twin"
    fi || exit ${cannotMountCode}
  done
fi 2>/dev/null
cd / && shift && exec "$@"`
const startScript = 'cd "$2/$3" || exit 126; shift 3; exec "$@"'
/**
 * Takes a folder of the mount, the local path that should show it, the working folder below that, and a command line.
 *
 * If this user cannot create the path, `replace_parent` replaces the nearest existing folder above it with a tmpfs
 * that has the same entries, in the command's namespace only. The tmpfs is assembled on top of the mount's folder,
 * which stays reachable as the current folder. Afterwards the current folder is the command's root, which is the tmpfs
 * if `/` was replaced.
 */
const enterScript = `replace_parent() {
  local from="$1" at="$2" parent="$2" missing entry twin
  until [ -d "$parent/" ]; do missing=$parent parent=\${parent%/*}; done
  cd "$from" && mount -n -t tmpfs -o mode=755 tmpfs "$from" && mount -n --make-unbindable "$from" || return
  for entry in "$parent"/* "$parent"/.[!.]* "$parent"/..?*; do
    twin=$from/\${entry##*/}
    if [ "$entry" = "$missing" ]; then continue
    elif [ -L "$entry" ]; then cp -P "$entry" "$twin"
    elif [ -d "$entry" ]; then mkdir "$twin" && mount -n --rbind "$entry" "$twin"
    elif [ -e "$entry" ]; then touch "$twin" && mount -n --bind "$entry" "$twin"
    fi || return
  done
  twin=$from\${at#"$parent"}
  mkdir -p "$twin" && mount -cn --bind . "$twin" && cd "$from" && mount -n --move "$from" "$parent/" || return
  [ -z "$parent" ] || cd /
}
if [ "$1" = "$2" ]; then :
elif (umask 022 && mkdir -p "$2") 2>/dev/null; then mount -n --bind "$1" "$2"
else replace_parent "$1" "$2" && exec unshare --root=. sh -c '${startScript}' "$0" "$@"
fi || exit 126
${startScript}`
/**
 * Takes a mount point, a folder that cannot become a link to it, and a command line. It covers the folder with read-only
 * links to the names in the root. A failure counts only if the folder would still show the files.
 */
const linksScript = `if [ ! -L "$2" ] && (umask 022 && mkdir -p "$2") && mount -n -t tmpfs -o mode=755 tmpfs "$2"; then
  find "$1/" -mindepth 1 -maxdepth 1 -exec ln -st "$2" {} +
  mount -n -o remount,bind,ro "$2"
fi 2>/dev/null
if [ ! -L "$2" ] && [ "$1" -ef "$2" ]; then echo "cardumen: The mount at $2 cannot be covered." >&2; exit 126; fi
shift 2; exec "$@"`

export interface MountOptions extends SystemLocation {
  /** Added to the environment of the server. */
  readonly env?: Readonly<Record<string, string>>
  /** Resolves to further variables, with the current password of the engine. */
  readonly login?: () => Promise<Readonly<Record<string, string>>>
  /** A digest of the root capability in `env`. It goes into the table of mounts, which every user can read. */
  readonly rootDigest?: string
  /** Told why a program got an I/O error, and of each file that could not be stored. */
  readonly onFailure?: (text: string) => void
  readonly onUnstored?: (unstored: Unstored) => void
}

/** Where a command runs. A result of `systemFolderOf` gives it the paths that the caller has, also on another host. */
export interface MountView {
  /** The working folder, as a path of the system. Default: `mountedPath`. */
  readonly path?: string
  /** Default: the root. */
  readonly mountedPath?: string | undefined
  /** The absolute path at which `mountedPath` appears. It hides what this host has there. Default: in the mount's own folder. */
  readonly mountPoint?: string | undefined
  /** Further absolute paths at which the root appears. */
  readonly otherMountPoints?: readonly string[] | undefined
  /** Folders that show a link for each name in `target`, which is one of the paths of the root. */
  readonly links?: { readonly target: string; readonly folders: readonly string[] }
}

/** The server prints one of these as JSON for each file that it could not store. */
export interface Unstored extends UnstoredDetails {
  readonly path: string
  readonly text: string
  /** Withdraws an earlier report for this path. A report of a conflict is never withdrawn. */
  readonly isSettled?: true
}

/** The server prints one of these as JSON while an outage delays a process of a detached program. */
export interface Delay {
  readonly sessions: readonly number[]
  readonly reason: string
}

/** This host cannot mount until it is set up differently. Any other failure to mount may pass. */
export class CannotMount extends CardumenError {
  constructor(message: string, hint?: string) {
    super('operation-unsupported', message, { hint })
  }
}

export class Mount implements AsyncDisposable {
  readonly folder: string
  /** Resolves when the server has ended: to true if it was asked to, or the folder was unmounted. */
  readonly ended: Promise<boolean>
  readonly #server: ChildProcessWithoutNullStreams
  readonly #ready: Promise<void>
  readonly #namespaces: readonly string[]
  /** The calls of `finish` that wait, by the line that answers them. */
  readonly #finishing = new Map<string, (isFinished: boolean) => void>()
  /** The targets of the links that are made again after a clean-up, by path. */
  readonly #links = new Map<string, string>()
  #linkTimer: NodeJS.Timeout | undefined
  #hasEnded = false

  /** Mounts for all programs of this user. @throws CardumenError `operation-unsupported`, `option-invalid`. */
  static async at(given: string, options: MountOptions): Promise<Mount> {
    checkDevice()
    const launcher = await publicLauncher()
    return await new Mount(await emptyFolder(given), [], launcher, options).#started()
  }

  /**
   * Mounts in a namespace, for any number of commands; see `commandLine`. It needs no root, and leaves nothing behind.
   * @param mountPoint - a result of `checkedMountPoint`.
   * @throws CardumenError `operation-unsupported` with what is missing.
   */
  static async private(options: MountOptions, mountPoint = defaultMountPoint()): Promise<Mount> {
    const namespaces = await privateNamespaces()
    const env = { ...options.env, ...(await options.login?.()) }
    return await new Mount(mountPoint, namespaces, privateLauncher(namespaces, mountPoint), {
      ...options,
      env,
    }).#started()
  }

  private constructor(
    folder: string,
    namespaces: readonly string[],
    [file = '', ...args]: readonly string[],
    options: MountOptions,
  ) {
    this.folder = folder
    this.#namespaces = namespaces
    const entry = fileURLToPath(siblingModule(import.meta.url, '../../../cli/mount-server'))
    // Descriptor 3 becomes /dev/fuse.
    const node = ownNodeForLauncher(['pipe', 'pipe', 'pipe', 'ignore'] as const)
    const command = [
      node.path,
      '--expose-gc',
      '--max-semi-space-size=4',
      entry,
      folder,
      ...(namespaces.length === 0 ? [] : ['private']),
    ]
    const source = stateFolderOf(options) + (options.rootDigest === undefined ? '' : `?root=${options.rootDigest}`)
    const env = { ...process.env, ...options.env, ...variablesFor(stateFolderOf(options), engineAddressOf(options)) }
    // The server gets its own session, so that Ctrl-C and Ctrl-Z do not reach it.
    const server = spawn(file, [...args, source, folder, ...command], {
      cwd: '/',
      detached: true,
      env,
      stdio: node.stdio,
    }) as ChildProcessWithoutNullStreams
    this.#server = server
    const lines: string[] = []
    let onLine = (line: string): unknown => lines.push(line)
    server.on('error', (error) => onLine(error.message))
    createInterface(server.stderr).on('line', (line) => onLine(line))
    const output = createInterface(server.stdout).on('line', (line) => {
      this.#finishing.get(line)?.(true)
      const report = attempt(() => JSON.parse(line) as Unstored | Delay | null)
      if (typeof report !== 'object' || report === null) return
      if ('sessions' in report)
        for (const session of report.sessions) programDelays.emit(String(session), report.reason)
      if (!('path' in report)) return
      options.onFailure?.(report.text)
      options.onUnstored?.(report)
    })
    server.stdin.on('error', () => undefined)
    this.ended = new Promise((resolve) => server.on('close', (code) => resolve(code === 0)))
    server.on('close', () => {
      this.#hasEnded = true
      clearInterval(this.#linkTimer)
      for (const answer of this.#finishing.values()) answer(false)
    })
    this.#ready = new Promise((resolve, reject) => {
      output.on('line', (text) => {
        if (text !== 'ready') return
        onLine = (line) => options.onFailure?.(line)
        resolve()
      })
      void this.ended.then(() => {
        const message = `${folder} could not be mounted: ${lines.join(' ') || 'its server has ended.'}`
        const hint = '"cardumen doctor" checks the system.'
        const code = server.exitCode === outageCode ? 'engine-failed' : 'operation-unsupported'
        reject(
          server.exitCode === cannotMountCode
            ? new CannotMount(message, hint)
            : new CardumenError(code, message, { hint }),
        )
      })
    })
  }

  get pid(): number | undefined {
    return this.#server.pid
  }

  /** Makes a default path a link if it can, and again whenever it disappears while this mount lasts. */
  keepLink(path: string, target: string): void {
    putLink(path, target)
    if (this.#hasEnded) return
    this.#links.set(path, target)
    this.#linkTimer ??= setInterval(() => {
      for (const [each, linked] of this.#links) attempt(() => symlinkSync(linked, each))
    }, linkCheckMs).unref()
  }

  /** What to spawn to run a command in a private mount. The process becomes the command, so signals and exit codes are its own. */
  commandLine(
    file: string,
    args: readonly string[],
    view: MountView = {},
  ): { readonly file: string; readonly args: string[] } {
    const { mountedPath = '/', path = mountedPath, links } = view
    const shown = resolve(this.folder, `./${mountedPath}`)
    const isUser = this.#namespaces.includes('--user')
    const enter = [
      '--target',
      String(this.#server.pid),
      '--mount',
      ...(isUser ? ['--user', '--preserve-credentials'] : []),
    ]
    const others = (view.otherMountPoints ?? []).filter((each) => each !== this.folder)
    const script = [
      ...others.flatMap((each) => ['sh', '-c', enterScript, 'cardumen', this.folder, each, '']),
      'sh',
      '-c',
      enterScript,
      'cardumen',
      shown,
      resolve('/', view.mountPoint ?? shown),
      path.slice(mountedPath.length),
      ...(links?.folders.flatMap((each) => ['sh', '-c', linksScript, 'cardumen', links.target, each]) ?? []),
    ]
    const dropRights = isUser ? ['setpriv', '--inh-caps=-all', '--ambient-caps=-all', '--'] : []
    return {
      file: 'nsenter',
      args: [...enter, 'unshare', ...this.#namespaces, ...script, ...dropRights, file, ...args],
    }
  }

  /** Waits until no change of an ended program can become a version any more. False if the mount has ended first. */
  async finish(sessionId: number): Promise<boolean> {
    if (this.#hasEnded) return false
    const line = `finished ${sessionId}`
    this.#server.stdin.write(`${sessionId}\n`)
    const isFinished = await new Promise<boolean>((resolve) => this.#finishing.set(line, resolve))
    this.#finishing.delete(line)
    return isFinished
  }

  /** Programs that still use the mount get ENOTCONN. */
  async close(): Promise<void> {
    this.#server.stdin.end()
    await this.#killUnless(this.ended, toolMsMax)
    if (this.#namespaces.length === 0 && isAbandoned(this.folder)) await unmount(this.folder)
  }

  [Symbol.asyncDispose](): Promise<void> {
    return this.close()
  }

  async #started(): Promise<this> {
    try {
      await this.#killUnless(this.#ready, startMsMax)
      return this
    } catch (error) {
      await this.close()
      throw error
    }
  }

  async #killUnless(event: Promise<unknown>, withinMs: number): Promise<void> {
    const timer = setTimeout(() => this.#server.kill('SIGKILL'), withinMs)
    // The server prints empty lines while it stores a large file.
    const extend = (): void => void timer.refresh()
    this.#server.stdout.on('data', extend)
    await event.finally(() => {
      clearTimeout(timer)
      this.#server.stdout.off('data', extend)
    })
  }
}

/** The options of `unshare` for a private mount. @throws CannotMount with what this host lacks. */
export async function privateNamespaces(): Promise<string[]> {
  checkDevice()
  const namespaces = (await mayMount()) ? mountNamespace : [...userNamespace, ...mountNamespace]
  const failure = await failureOf('unshare', ...namespaces, 'true')
  if (failure !== undefined)
    throw new CannotMount(
      `A private mount needs user namespaces, and "unshare" of util-linux 2.35 or later: ${failure}`,
      'Check the sysctls user.max_user_namespaces and kernel.apparmor_restrict_unprivileged_userns, or use "cardumen mount".',
    )
  return namespaces
}

let isAbleToMount: boolean | undefined

/** Tries it once, with a mount that has no server. @throws CardumenError `process-failed` if the try has no result. */
export async function canMountPrivately(): Promise<boolean> {
  if (isAbleToMount !== undefined) return isAbleToMount
  try {
    const folder = defaultMountPoint()
    const [file = '', ...args] = privateLauncher(await privateNamespaces(), folder)
    isAbleToMount = (await failureOf(file, ...args, 'probe', folder, 'true')) === undefined
  } catch (error) {
    if (!(error instanceof CannotMount)) throw error
    isAbleToMount = false
  }
  return isAbleToMount
}

/** The default mount point is there beside a chosen one too, since stored files may contain it. */
function privateLauncher(namespaces: readonly string[], mountPoint: string): string[] {
  const usual = defaultMountPoint()
  const creation = usual.startsWith(`${mountPoint}/`) ? [] : ['sh', '-c', folderScript, 'sh', usual]
  return ['unshare', ...namespaces, ...creation, 'sh', '-c', mountScript, 'sh']
}

/** Detaches the folder, even if programs still use it. */
export async function unmount(folder: string): Promise<void> {
  const failure = await failureOf('umount', '-icl', folder).catch(messageOf)
  if (failure !== undefined) await failureOf('fusermount3', '-uz', folder).catch(messageOf)
}

/** Whether it is a mount whose server has died. The kernel never answers `statfs` from a cache. */
export function isAbandoned(folder: string): boolean {
  return systemFolderOf(folder)?.mountPoint === folder && attempt(() => statfsSync(folder)) === undefined
}

function checkDevice(): void {
  if (process.platform !== 'linux' || endianness() !== 'LE')
    throw new CannotMount(
      'A mount needs FUSE on little-endian Linux. Here, use WebDAV.',
      `Run "cardumen dav --port 8080", and then ${process.platform === 'win32' ? '"net use Z: http://127.0.0.1:8080/"' : 'connect to http://127.0.0.1:8080/ in your file manager (Finder: Go, Connect to Server)'} with the password that it prints.`,
    )
  try {
    closeSync(openSync('/dev/fuse', 'r+'))
  } catch (error) {
    if (isShortage(error)) throw error
    throw new CannotMount(
      `A mount needs the device /dev/fuse: ${messageOf(error)}.`,
      `Install the package fuse3, or start the container with "--device /dev/fuse --cap-add SYS_ADMIN". ${davHint}`,
    )
  }
}

async function mayMount(): Promise<boolean> {
  return (await failureOf('unshare', ...mountNamespace, 'true')) === undefined
}

async function publicLauncher(): Promise<string[]> {
  if (await mayMount()) return ['sh', '-c', mountScript, 'sh']
  for (const tool of ['fusermount3', 'python3'])
    if ((await failureOf(tool, '-V')) !== undefined)
      throw new CannotMount(
        `Without root, a mount for all programs needs ${tool}.`,
        'Install the packages fuse3 and python3, or use "cardumen shell", which needs neither.',
      )
  return ['python3', '-I', '-c', fusermountScript]
}

/** An empty folder holds nothing that the server needs, so the server never waits for its own mount. */
async function emptyFolder(given: string): Promise<string> {
  const parent = dirname(resolve(given))
  mkdirSync(parent, { recursive: true })
  const folder = attempt(() => realpathSync.native(given)) ?? join(realpathSync(parent), basename(resolve(given)))
  if (isAbandoned(folder)) await unmount(folder)
  if (systemFolderOf(folder) !== undefined) throw new CardumenError('option-invalid', `${given} is mounted already.`)
  mkdirSync(folder, { recursive: true })
  if (readdirSync(folder).every(isHold)) return folder
  throw new CardumenError('option-invalid', `${given} is not empty, and a mount would hide its files.`, {
    hint: 'Name an empty folder, or a new one.',
  })
}

/** Resolves to undefined if the tool succeeds. Rejects if it gave no answer, because it was killed or could not start now. */
function failureOf(file: string, ...args: string[]): Promise<string | undefined> {
  return new Promise((resolve, reject) => {
    execFile(file, args, { cwd: '/', timeout: toolMsMax }, (error, _, stderr) => {
      if (error === null) resolve(undefined)
      else if (error.signal || isShortage(error))
        reject(new CardumenError('process-failed', `"${file}" gave no answer: ${error.signal ?? error.code}.`))
      else resolve(stderr.trim() || error.message)
    })
  })
}

/** Whether a system call has failed for lack of processes, descriptors, memory or space. */
export function isShortage(error: unknown): boolean {
  const { code = '' } = error as NodeJS.ErrnoException
  return ['EAGAIN', 'EMFILE', 'ENFILE', 'ENOMEM', 'ENOSPC', 'EDQUOT'].includes(code)
}
