/**
 * Rank 0 of an MPI gang, which runs the user's command.
 *
 * MPICH's `mpiexec` starts one proxy on each host through a remote shell, and the proxy starts that host's processes.
 * Variables give it the gang's hosts, and a script in the place of `rsh`. The script leaves its request in a folder, and
 * waits there for the exit code. A rank on the wanted host fetches the request (`remote-shell.ts`).
 */
import { isUtf8 } from 'node:buffer'
import { readdirSync, readFileSync, rmSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import { shellWord } from '../../../../os/command-word.ts'
import { isHostVariable } from '../../../../os/host-variables.ts'
import { scratchFolder } from '../../working-folders/scratch-folder.ts'
import type { Launch, LaunchExit, MpiHost } from '../../../detached/interface.ts'

export class Launcher {
  readonly variables: Readonly<Record<string, string>>
  readonly #folder = scratchFolder()
  readonly #hosts: readonly MpiHost[]
  #isUsed = false

  /** @param hosts - the first is this one. */
  constructor(hosts: readonly MpiHost[]) {
    this.#hosts = hosts
    const [hostFile, script] = [this.#pathOf('hosts'), this.#pathOf('rsh')]
    try {
      writeFileSync(hostFile, hosts.map((host) => `${labelOf(host, hosts)}:${host.ranks}\n`).join(''))
      writeFileSync(script, scriptFor(hosts), { mode: 0o700 })
    } catch (error) {
      this.#folder.remove()
      throw error
    }
    this.variables = {
      // The submitter may have the variables of a real Slurm job.
      HYDRA_RMK: 'user',
      HYDRA_HOST_FILE: hostFile,
      HYDRA_LAUNCHER: 'rsh',
      HYDRA_LAUNCHER_EXEC: script,
      // Two hosts may share a machine, and each must run its own processes.
      HYDRA_LAUNCHER_AUTOFORK: '0',
      // The request carries the variables instead, so that each host keeps its own GPUs and process tree.
      HYDRA_ENV: 'none',
    }
  }

  /** Whether the gang has other hosts, and `mpiexec` has started nothing on any of them. */
  get hasIdleHosts(): boolean {
    return this.#hosts.length > 1 && !this.#isUsed
  }

  /** Passes the exits on, and returns the rank's launches that have not exited. A repeated call is harmless. */
  exchange(rank: number, exits: readonly LaunchExit[]): readonly Launch[] {
    const open: Launch[] = []
    for (const name of readdirSync(this.#folder.path)) {
      const id = new RegExp(`^(${rank}-\\w+)\\.request$`).exec(name)?.[1]
      if (id === undefined) continue
      this.#isUsed = true
      const exit = exits.find((each) => each.id === id)
      if (exit === undefined) open.push({ id, script: this.#scriptOf(readFileSync(this.#pathOf(name))) })
      else {
        writeFileSync(this.#pathOf(id), `${exit.code}\n`)
        rmSync(this.#pathOf(name))
      }
    }
    return open
  }

  close(): void {
    this.#folder.remove()
  }

  #pathOf(name: string): string {
    return join(this.#folder.path, name)
  }

  /** A request is a command line and variables, each ended by NUL. */
  #scriptOf(request: Buffer): string {
    const [line = '', ...variables] = request.toString('latin1').split('\0')
    const exports = variables.flatMap((variable) => {
      const name = /^([a-z_]\w*)=/i.exec(variable)?.[1]
      const staysHere = name === undefined || isHostVariable(name) || name === 'CUDA_VISIBLE_DEVICES'
      return staysHere ? [] : `export ${wordOfBytes(variable)}`
    })
    return [...exports, `eval ${wordOfBytes(line)}`].join('\n')
  }
}

/** A shell word for bytes that are given as Latin-1. A script travels as text, so `printf` restores invalid UTF-8. */
function wordOfBytes(latin1: string): string {
  const bytes = Buffer.from(latin1, 'latin1')
  if (isUtf8(bytes)) return shellWord(bytes.toString())
  return latin1.replaceAll(/([\x80-\xff])|[^\x80-\xff]+/g, (text, high?: string) =>
    high === undefined ? shellWord(text) : `"$(printf '\\${high.codePointAt(0)?.toString(8)}')"`,
  )
}

/** `mpiexec` would merge two hosts that have the same address. */
function labelOf(host: MpiHost, all: readonly MpiHost[]): string {
  const isFirst = all.find(({ networkAddress }) => networkAddress === host.networkAddress) === host
  return isFirst && !host.networkAddress.includes(':') ? host.networkAddress : host.name
}

/** The proxy connects back to the name in `--control-port`, which other hosts may be unable to resolve. */
function scriptFor(hosts: readonly MpiHost[]): string {
  const cases = hosts.map(
    (host) => `${shellWord(host.name)} | ${shellWord(labelOf(host, hosts))}) rank=${host.rank} ;;`,
  )
  return `#!/bin/sh
set -e
case $1 in
${cases.join('\n')}
localhost) rank=0 ;;
*)
  echo "mpiexec asks for the host $1, which this gang has not reserved. Leave out its list of hosts." >&2
  kill -KILL $PPID
  exit 1 ;;
esac
shift
line= previous=
for word; do
  if [ "$previous" = --control-port ]; then word=${shellWord(hosts[0]?.networkAddress ?? '')}:\${word##*:}; fi
  line="$line $word" previous=$word
done
if [ $rank = 0 ]; then eval "exec $line"; fi
answer=$(mktemp "\${0%/*}/$rank-XXXXXXXXXX")
{ printf '%s\\0' "umask $(umask); ulimit -Ss $(ulimit -Ss); $line"; env -0; } >"$answer.part"
mv "$answer.part" "$answer.request"
until read -r code <"$answer"; do sleep 0.25; done
rm "$answer"
# mpiexec would wait forever for a proxy that has failed before it connected.
if [ "$code" != 0 ]; then
  echo "The proxy of mpiexec on the host of rank $rank has exited with $code." >&2
  { sleep 5; kill -KILL $PPID; } >/dev/null 2>&1 &
fi
exit "$code"
`
}
