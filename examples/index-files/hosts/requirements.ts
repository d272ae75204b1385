/** Finds out whether this machine can make test hosts, and says what to do if it cannot. */
import { spawnSync } from 'node:child_process'
import { existsSync } from 'node:fs'
import { join } from 'node:path'
import { outermost } from './namespaces.ts'
import { searchPath } from './program.ts'

/** Programs, each with its package in Debian and Ubuntu. */
export type Packages = Readonly<Record<string, string>>

const always: Packages = {
  bash: 'bash',
  unshare: 'util-linux',
  nsenter: 'util-linux',
  mount: 'mount',
  hostname: 'hostname',
  ip: 'iproute2',
  etcd: 'etcd-server',
}

/** Returns what is missing and how to get it, or undefined if nothing is. */
export function missingForHosts(further: Packages = {}): string | undefined {
  if (process.platform !== 'linux')
    return `Hosts on one machine need the namespaces of Linux, and this is ${process.platform}: use a virtual machine.`
  const missing = Object.entries({ ...always, ...further }).filter(([program]) => !isInstalled(program))
  if (missing.length > 0) {
    const programs = missing.map(([program]) => program).join(', ')
    const packages = [...new Set(missing.map(([, name]) => name))].join(' ')
    return `Hosts on one machine need ${programs}. On Debian and Ubuntu: sudo apt-get install ${packages}`
  }
  const trial = [...outermost, '--mount-proc', 'ip', 'link', 'add', 'type', 'bridge']
  const { status, stderr } = spawnSync('unshare', trial, { env: { PATH: searchPath }, encoding: 'utf8' })
  if (status === 0) return undefined
  return `This user may not make network namespaces (${stderr.trim()}). Run this as root; a container needs --privileged.`
}

function isInstalled(program: string): boolean {
  return searchPath.split(':').some((folder) => existsSync(join(folder, program)))
}
