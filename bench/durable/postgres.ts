/** A PostgreSQL server for the peers: Debian's, with its default durability, on a Unix socket. */
import { execFileSync, spawn } from 'node:child_process'
import { once } from 'node:events'
import { globSync, mkdtempSync } from 'node:fs'
import { dirname, join } from 'node:path'
import type { Context } from '../harness/suite.ts'
import { untilOutput } from '../harness/processes.ts'

export interface Server extends AsyncDisposable {
  readonly url: string
}

const [server] = globSync('/usr/lib/postgresql/*/bin/postgres')
export const postgresMissing = 'PostgreSQL is not installed (apt-get install postgresql)'

/** Undefined if it is not installed. */
export async function startPostgres({ folder, diskFolder }: Context): Promise<Server | undefined> {
  if (server === undefined) return undefined
  const data = mkdtempSync(join(diskFolder, 'postgres-'))
  execFileSync(...unprivileged(join(dirname(server), 'initdb'), '-D', data, '-U', 'bench', '-A', 'trust'))
  const command = unprivileged(server, '-D', data, '-k', folder, '-h', '', '-N', '300')
  const child = spawn(...command, { stdio: ['ignore', 'ignore', 'pipe'], env: { ...process.env, LC_ALL: 'C' } })
  await untilOutput(child.stderr, 'ready to accept connections')
  return {
    url: `postgresql://bench@localhost/postgres?host=${encodeURIComponent(folder)}`,
    async [Symbol.asyncDispose]() {
      if (child.kill('SIGINT')) await once(child, 'exit')
    },
  }
}

/** PostgreSQL refuses root. In a user namespace root has another name, and still reaches the bench's folders. */
function unprivileged(program: string, ...given: string[]): [string, string[]] {
  return process.getuid?.() === 0 ? ['unshare', ['--map-user=nobody', program, ...given]] : [program, given]
}
