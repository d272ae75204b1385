/** Finds out how long ago the owner of this machine was last seen. */
import { type ChildProcess, spawn } from 'node:child_process'
import { readdirSync, statSync } from 'node:fs'
import { cpus } from 'node:os'
import { createInterface } from 'node:readline'
import { CardumenError } from '../../../base/cardumen-error.ts'
import { attempt } from '../../../base/thrown.ts'

export interface OwnerProbe extends Disposable {
  read(isLent: boolean): number | Promise<number>
}

/** A command that is silent for this long is ended, and run again. */
const silenceMsMax = 20_000
const errorCharactersMax = 300
const loadWindowMs = 10_000
/** A machine whose cores are busier than this is working for its owner. */
const busyShare = 0.5

const macCommand = `ioreg -c IOHIDSystem -r -d 1 | awk '/HIDIdleTime/ { printf "%.0f\\n", $NF / 1000000; exit }'`
const gnomeCommand = `gdbus call --session --dest org.gnome.Mutter.IdleMonitor --object-path /org/gnome/Mutter/IdleMonitor/Core --method org.gnome.Mutter.IdleMonitor.GetIdletime | sed 's/.* //; s/[^0-9]//g'`
/** PowerShell takes seconds to start, so it keeps printing. */
const windowsScript = `Add-Type -Name Input -Namespace Owner -MemberDefinition '[DllImport("user32.dll")] static extern bool GetLastInputInfo(int[] info);
public static uint IdleMs() { var info = new int[] { 8, 0 }; return GetLastInputInfo(info) ? unchecked((uint)(Environment.TickCount - info[1])) : 0; }'
while (Get-Process -Id ${process.pid}) { [Console]::WriteLine([Owner.Input]::IdleMs()); Start-Sleep -Milliseconds 200 }`

/** Reads the lines of a shell command, each a number of milliseconds. A command that exits is run again for the next reading. */
export class CommandProbe implements OwnerProbe {
  readonly #command: string
  #child: ChildProcess | undefined
  #waiting: PromiseWithResolvers<number> | undefined

  constructor(command: string) {
    this.#command = command
  }

  async read(): Promise<number> {
    this.#waiting = Promise.withResolvers()
    this.#child ??= this.#start()
    using _timer = setTimeout(() => this.#fail(`printed nothing for ${silenceMsMax / 1_000} s`), silenceMsMax)
    return await this.#waiting.promise.finally(() => (this.#waiting = undefined))
  }

  [Symbol.dispose](): void {
    this.#fail('was stopped')
  }

  #start(): ChildProcess {
    const detached = process.platform !== 'win32'
    const child = spawn(this.#command, { shell: true, detached, windowsHide: true, stdio: ['ignore', 'pipe', 'pipe'] })
    let hasPrinted = false
    let errors = ''
    child.stderr.on('data', (chunk) => (errors = (errors + String(chunk)).slice(0, errorCharactersMax)))
    createInterface(child.stdout).on('line', (line) => {
      if (child !== this.#child || line.trim() === '') return
      hasPrinted = true
      if (/^\s*\d+(\.\d+)?\s*$/.test(line)) this.#waiting?.resolve(Number(line))
      else this.#fail(`printed ${JSON.stringify(line.slice(0, errorCharactersMax))}, not milliseconds`)
    })
    child.once('error', ({ message }) => this.#fail(`could not start: ${message}`))
    child.once('close', (code) => {
      if (child !== this.#child) return
      this.#child = hasPrinted && this.#waiting !== undefined ? this.#start() : undefined
      if (!hasPrinted) this.#fail(`exited with ${code} and printed no time${errors && `: ${errors.trim()}`}`)
    })
    return child
  }

  #fail(what: string): void {
    const { pid } = this.#child ?? {}
    this.#child = undefined
    if (pid !== undefined && process.platform === 'win32') spawn('taskkill', ['/pid', String(pid), '/t', '/f'])
    else if (pid !== undefined) attempt(() => process.kill(-pid, 'SIGKILL'))
    this.#waiting?.reject(new Error(`The idle command ${what}.`))
  }
}

/** Watches the desktop, the terminals and, while the machine is not lent, its cores. @throws CardumenError `option-invalid`. */
export function machineProbe(): OwnerProbe {
  const command = desktopCommand()
  const desktop = command === undefined ? undefined : new CommandProbe(command)
  let load = coreTimes()
  let busyAtMs = -Infinity
  const sinceBusyMs = (isLent: boolean): number => {
    // The load of the members cannot be told from that of the owner.
    if (isLent || performance.now() - load.atMs >= loadWindowMs) {
      const before = load
      load = coreTimes()
      if (!isLent && load.busy - before.busy > busyShare * (load.all - before.all)) busyAtMs = load.atMs
    }
    return performance.now() - busyAtMs
  }
  return {
    read: async (isLent) => Math.min((await desktop?.read()) ?? Infinity, sinceTypedMs(), sinceBusyMs(isLent)),
    [Symbol.dispose]: () => desktop?.[Symbol.dispose](),
  }
}

/** Undefined without a desktop. */
function desktopCommand(): string | undefined {
  const { DISPLAY, WAYLAND_DISPLAY, XDG_CURRENT_DESKTOP = '' } = process.env
  if (process.platform === 'darwin') return macCommand
  if (process.platform === 'win32')
    return `powershell -NoProfile -EncodedCommand ${Buffer.from(windowsScript, 'utf16le').toString('base64')}`
  if (XDG_CURRENT_DESKTOP.includes('GNOME')) return gnomeCommand
  if (!WAYLAND_DISPLAY) return DISPLAY ? 'xprintidle' : undefined
  throw new CardumenError(
    'option-invalid',
    `The desktop "${XDG_CURRENT_DESKTOP}" does not tell when it was last used.`,
    {
      hint: 'Give --idle-command a command that prints the milliseconds since then.',
    },
  )
}

/** A terminal's time of access is that of its last input. */
function sinceTypedMs(): number {
  const pathsIn = (folder: string, name: RegExp): string[] =>
    (attempt(() => readdirSync(folder)) ?? []).flatMap((each) => (name.test(each) ? `${folder}/${each}` : []))
  const terminals = [...pathsIn('/dev/pts', /^\d+$/), ...pathsIn('/dev', /^ttys?\d+$/)]
  return Math.max(0, Date.now() - Math.max(...terminals.map((path) => attempt(() => statSync(path).atimeMs) ?? 0)))
}

function coreTimes(): { readonly atMs: number; readonly busy: number; readonly all: number } {
  const times = cpus().map((core) => core.times)
  const busy = times.reduce((sum, { user, sys, nice }) => sum + user + sys + nice, 0)
  return { atMs: performance.now(), busy, all: times.reduce((sum, { idle }) => sum + idle, busy) }
}
