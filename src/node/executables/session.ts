/**
 * An executable and the processes that it starts: a session of the operating system, which the executable leads.
 *
 * A member that is killed cannot end them, so each session has a guard: a shell that waits for the end of a socket that
 * only the member holds, and then kills the session. Without `/proc`, only the leader's process group is known.
 */
import { spawn } from 'node:child_process'
import { once } from 'node:events'
import { existsSync, readdirSync, readFileSync } from 'node:fs'
import process from 'node:process'

/** After the name in `stat` come state, parent, process group and session. */
const guardScript = `read -r leader || exit
read -r rest
kill -s KILL -- "-$leader"
for stat in /proc/[0-9]*/stat; do
  read -r line <"$stat" || continue
  set -- \${line##*) }
  [ "$4" = "$leader" ] && kill -s KILL -- "-$3"
done`
/** Sessions that are measured at about the same time share one reading of the process table. */
const tableKeptMs = 100

export interface Guard {
  watch(leader: number): void
  dismiss(): void
}

/** The guard has a session of its own, so that a signal to the member's process group does not reach it. */
export async function startGuard(): Promise<Guard> {
  const shell = spawn('/bin/sh', ['-c', guardScript, 'cardumen-guard'], {
    stdio: ['pipe', 'ignore', 'ignore'],
    detached: true,
    env: {},
    cwd: '/',
  })
  await once(shell, 'spawn')
  shell.stdin.on('error', () => undefined)
  return { watch: (leader) => void shell.stdin.write(`${leader}\n`), dismiss: () => void shell.kill('SIGKILL') }
}

export function signalSession(leader: number, name: NodeJS.Signals): void {
  signalGroup(leader, name)
  const groups = new Set(readTable().flatMap(({ session, group }) => (session === leader ? [group] : [])))
  for (const group of groups) if (group !== leader) signalGroup(group, name)
}

/** The sum of the resident memory of the session's processes. */
export function residentMegabytes(leader: number): number {
  if (performance.now() - kept.atMs > tableKeptMs) kept = { table: readTable(), atMs: performance.now() }
  return kept.table
    .filter(({ session }) => session === leader)
    .reduce((sum, { pid }) => sum + Number(/^VmRSS:\s*(\d+)/m.exec(procFile(pid, 'status'))?.[1] ?? 0) / 1_024, 0)
}

interface TableRow {
  readonly pid: string
  readonly group: number
  readonly session: number
}

let kept: { readonly table: readonly TableRow[]; readonly atMs: number } = { table: [], atMs: Number.NEGATIVE_INFINITY }

function readTable(): readonly TableRow[] {
  const pids = existsSync('/proc/self/stat') ? readdirSync('/proc').filter((name) => /^\d+$/.test(name)) : []
  return pids.map((pid) => {
    const stat = procFile(pid, 'stat')
    const [, , group, session] = stat.slice(stat.lastIndexOf(')') + 2).split(' ', 4)
    return { pid, group: Number(group), session: Number(session) }
  })
}

/** Empty if the process has ended. */
function procFile(pid: string, name: string): string {
  try {
    return readFileSync(`/proc/${pid}/${name}`, 'utf8')
  } catch {
    return ''
  }
}

function signalGroup(group: number, name: NodeJS.Signals): void {
  try {
    process.kill(-group, name)
  } catch {
    // The group has ended, or now belongs to another user.
  }
}
