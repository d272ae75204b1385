/**
 * Which processes of a system in PostgreSQL are one host. Nothing enrols them, and nothing is stored.
 *
 * Members of one host share their process numbers, their loopback interface, and the files that a module's path names. A
 * host name proves none of that: containers often have equal ones. So the identity is a hash of what the kernel says about
 * this boot and this container. Taking one machine for two hosts costs only speed, so a process in doubt is a host of its own.
 */
import { hash, randomUUID } from 'node:crypto'
import { readlinkSync, statSync } from 'node:fs'
import { hostname } from 'node:os'
import { CardumenError, invalidOption } from '../../../base/cardumen-error.ts'
import { quoted } from '../../../base/excerpt.ts'
import { attempt } from '../../../base/thrown.ts'
import { ownIdentity, statOf } from '../../../os/process-life.ts'
import { hostNameVariable } from '../local/state-folder.ts'
import type { PortRange } from './host-file.ts'
import { isHostAddress, parsePortRange } from './listen-on-host.ts'
import { accountHome } from '../../../os/user-name.ts'

const addressVariable = 'CARDUMEN_ADDRESS'
const siteVariable = 'CARDUMEN_SITE'
const portsVariable = 'CARDUMEN_PORTS'
const labelCharactersMax = 48

export interface HostIdentity {
  /** The machine's name and a part of the hash, such as `web-3f09c2d1`, unless `CARDUMEN_HOST_NAME` gives another. */
  readonly name: string
  /** Members with the same id dial each other over loopback. Containers that were given one name still differ in it. */
  readonly id: string
  readonly site: string | undefined
  /** Undefined unless `CARDUMEN_ADDRESS` gives it. */
  readonly address: string | undefined
  readonly ports: PortRange | undefined
}

/** Stands for the facts where they cannot be read. The daemons and programs that this process starts inherit only its name. */
const unknownFacts = randomUUID()

/** @throws CardumenError `name-invalid`, `option-invalid`. */
export function hostIdentityOf(stateFolder: string): HostIdentity {
  const address = givenAddress()
  const facts = [hostname(), attempt(machineFacts) ?? unknownFacts, address].join('\n')
  const name = nameIn(hostNameVariable) ?? `${labelOf(hostname())}-${digestOf(facts, stateFolder).slice(0, 8)}`
  return { name, id: digestOf(facts, name).slice(0, 16), site: nameIn(siteVariable), address, ports: givenPorts() }
}

function machineFacts(): string | undefined {
  if (process.platform !== 'linux') {
    const { ino, birthtimeMs } = statSync(accountHome())
    return [ino, birthtimeMs].join()
  }
  const { bootId, pidNamespace } = ownIdentity()
  if (bootId === '') return undefined
  // The numbers of namespaces are used again, so the start of process 1 tells a container from an earlier one.
  const container = [pidNamespace, statOf(1)?.startTime, readlinkSync('/proc/self/ns/net'), statSync('/').dev]
  return [bootId, ...container, process.getuid?.()].join()
}

function nameIn(variable: string): string | undefined {
  const name = process.env[variable] || undefined
  if (name === undefined || /^[a-z0-9][a-z0-9._-]{0,62}$/.test(name)) return name
  const rule = 'use letters from a to z, digits, ".", "_" and "-", at most 63, and begin with a letter or digit'
  throw new CardumenError('name-invalid', `${variable} is ${quoted(name)}: ${rule}.`)
}

function givenAddress(): string | undefined {
  const address = process.env[addressVariable] || undefined
  if (address === undefined || isHostAddress(address)) return address
  throw invalidOption(addressVariable, address, 'an IP address or DNS name that other hosts can reach, without a port')
}

function givenPorts(): PortRange | undefined {
  const given = process.env[portsVariable] || undefined
  const ports = given === undefined ? undefined : parsePortRange(given)
  if (given === undefined || ports !== undefined) return ports
  throw invalidOption(portsVariable, given, 'a range such as 7400-7499, with a port for each member of this host')
}

function labelOf(machine: string): string {
  return /[a-z0-9][a-z0-9_-]*/.exec(machine.toLowerCase())?.[0].slice(0, labelCharactersMax) ?? 'host'
}

function digestOf(...parts: readonly string[]): string {
  return hash('sha256', parts.join('\n'))
}
