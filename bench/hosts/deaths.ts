/**
 * Three hosts in namespaces, each with an etcd: how soon another host knows of a dead process, a cut cable and a dead
 * host, and whether 50 members run. The times are the worst of all rounds, and include the pipe to the observing member.
 */
import assert from 'node:assert/strict'
import { setTimeout as delay } from 'node:timers/promises'
import { Bed } from '../../examples/index-files/hosts/bed.ts'
import type { Host } from '../../examples/index-files/hosts/host.ts'
import { eventually } from '../../test/support/eventually.ts'
import { cut, engineLeader, switchOff } from '../../test/hosts/bed/faults.ts'
import { missingForFaults } from '../../test/hosts/bed/needs.ts'
import { Probe } from '../../test/hosts/bed/probe.ts'
import { interleave, pick } from '../harness/rounds.ts'
import type { Context, Row, SuiteResult } from '../harness/suite.ts'

const LEASE_MS = 10_000
const MEMBERS = 50
/** Faults begin at a random moment of this time, so that they do not always follow a renewal or a heartbeat. */
const PHASE_MS = 2_000

const BOUNDS_MS = {
  'a dead process': { atMost: 100 },
  'a cut cable': { atMost: 2_000 },
  'a dead host': { atMost: LEASE_MS + 1_000 },
  'a dead host that led etcd': { atMost: LEASE_MS + 6_000, goal: LEASE_MS + 1_000 },
}

export async function measureDeaths({ effort, progress }: Context): Promise<SuiteResult> {
  const missing = missingForFaults()
  if (missing !== undefined) return { rows: [], skipped: [missing], raw: undefined }
  await using bed = await Bed.start(3)
  await bed.createSystem({ onStep: (host, command) => progress.say(`${host.name}: ${command}`) })
  const rounds = await interleave(Object.keys(BOUNDS_MS), effort.rounds, progress, (fault) =>
    timeToNotice(bed, fault as keyof typeof BOUNDS_MS),
  )
  const rows = Object.entries(BOUNDS_MS).map(([fault, bound]) => ({
    what: `${fault} is known on another host`,
    value: Math.max(...pick(rounds, fault, Number)),
    unit: 'ms',
    bound,
  }))
  progress.say(`${MEMBERS} members`)
  return { rows: [...rows, ...(await measureCrowd(bed))], skipped: [], raw: Object.fromEntries(rounds) }
}

async function timeToNotice(bed: Bed, fault: keyof typeof BOUNDS_MS): Promise<number> {
  const leader = await engineLeader(bed)
  const [follower, other] = bed.hosts.filter((host) => host !== leader) as [Host, Host]
  const host = fault === 'a dead host that led etcd' ? leader : follower
  await using victim = new Probe(host, { name: 'victim', leaseTtlMs: LEASE_MS })
  await using observer = new Probe(other, { name: 'observer' })
  await Promise.all([victim.joined(), observer.joined()])
  // Only the cable needs a link; a death must be known without one.
  if (fault === 'a cut cable') await eventually(() => observer.ask('who', 'victim'))
  const noticed = observer.ask(fault === 'a cut cable' ? 'untilSilent' : 'untilLeft', 'victim')
  await delay(PHASE_MS * (1 + Math.random()))
  let heal: (() => Promise<void>) | undefined
  const startMs = performance.now()
  if (fault === 'a dead process') void victim.program.kill()
  else heal = await (fault === 'a cut cable' ? cut(bed, [host], [other]) : switchOff(host))
  await noticed
  const elapsedMs = performance.now() - startMs
  await heal?.()
  return elapsedMs
}

/** A member counts if it has reached every other one, and has not been expelled a lease later. */
async function measureCrowd({ hosts }: Bed): Promise<readonly Row[]> {
  const startMs = performance.now()
  const probes = Array.from(
    { length: MEMBERS },
    (_, at) => new Probe(hosts[at % hosts.length] as Host, { name: `m${at}` }),
  )
  for (const probe of probes) await eventually(async () => assert.equal((await probe.ask('members')).length, MEMBERS))
  const joinedMs = performance.now()
  for (const probe of probes) await Promise.all(probes.map(({ name }) => probe.ask('who', name)))
  const linkedMs = performance.now()
  await delay(LEASE_MS)
  const endings = await Promise.all(probes.map((probe) => probe.ask('lastEnding').catch(String)))
  const running = endings.filter((ending) => ending === undefined).length
  return [
    { what: `${MEMBERS} members on three hosts: all have started and joined`, value: joinedMs - startMs, unit: 'ms' },
    { what: `${MEMBERS} members: each has called every other one`, value: linkedMs - joinedMs, unit: 'ms' },
    {
      what: `${MEMBERS} members: still running a lease later`,
      value: running,
      unit: 'members',
      bound: { atLeast: MEMBERS },
    },
  ]
}
