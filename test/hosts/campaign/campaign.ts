/**
 * A campaign over real hosts. In each round clients work, faults are injected and healed, the system has to recover by
 * itself, and the records are judged. The first round with a violation is the last.
 */
import { setTimeout as delay } from 'node:timers/promises'
import { Bed } from '../../../examples/index-files/hosts/bed.ts'
import { seededRandom } from '../../../src/base/random.ts'
import { messageOf } from '../../../src/base/thrown.ts'
import { violated } from '../../../src/simulator/checkers/verdict.ts'
import { countIn, type Counts } from '../../../src/simulator/counts.ts'
import { eventually } from '../bed/eventually.ts'
import * as faults from '../bed/faults.ts'
import { Probe } from '../bed/probe.ts'
import { Clients, type Judgement } from './clients.ts'
import { engines, type Fault, hosts, leaseTtlMs, type Round, roundsOf } from './schedule.ts'

export interface CampaignOptions {
  readonly seed: number
  /** No round begins after this time, which does not include setting the hosts up. */
  readonly durationMs: number
  /** Plants bugs in one member, which the checkers must find. */
  readonly isPlanted: boolean
  /** Ends the campaign after the current round. */
  readonly signal: AbortSignal
  readonly onProgress: (text: string) => void
}

export interface CampaignResult extends Pick<Clients, 'outcomes' | 'errors'> {
  readonly faults: Counts
  /** For each round, the time from healing until everything worked again. */
  readonly recoveriesMs: readonly number[]
  readonly watched: number
  readonly tenures: number
  /** What was violated or could not be decided. */
  readonly findings: readonly Judgement[]
}

/** On each host, beside its probe. One of them serves the directory. */
const daemons = 1

export async function runCampaign(options: CampaignOptions): Promise<CampaignResult> {
  const { seed, onProgress } = options
  await using bed = await Bed.start(hosts.length)
  await bed.createSystem({ engines, daemons, onStep: (host, command) => onProgress(`${host.name}$ ${command}`) })
  const probes = await startProbes(bed, options.isPlanted)
  const clients = new Clients(probes, seededRandom(seed))
  const injected: Counts = new Map()
  const recoveriesMs: number[] = []
  const findings: Judgement[] = []
  const endMs = performance.now() + options.durationMs

  for (const round of roundsOf(seed)) {
    const list = round.faults.map(({ kind, host }) => `${kind} ${host}`).join(' and ')
    const leftSeconds = Math.ceil((endMs - performance.now()) / 1_000)
    onProgress(`round ${recoveriesMs.length + 1}: ${list} for ${round.durationMs} ms (${leftSeconds} s left)`)
    for (const { kind } of round.faults) countIn(injected, kind)
    for (const probe of probes) if (probe.host.name === round.owner) await clients.makeOwner(probe)
    const stop = new AbortController()
    const working = clients.runRound(stop.signal)
    try {
      await clients.untilBusy()
      await disturb(bed, probes, round)
      const healedMs = performance.now()
      try {
        await clients.untilRecovered()
        recoveriesMs.push(performance.now() - healedMs)
        stop.abort()
        await working
        await clients.untilSettled()
        await faults.engineLeader(bed)
      } catch (error) {
        findings.push({ subject: 'recovery', verdict: violated('progress', messageOf(error)) })
        break
      }
    } finally {
      stop.abort()
    }
    findings.push(...clients.judge().filter(({ verdict }) => verdict.holds !== true))
    const isViolated = findings.some(({ verdict }) => verdict.holds === false)
    if (isViolated || options.signal.aborted || performance.now() >= endMs) break
  }
  const watched = probes.reduce((sum, probe) => sum + probe.watched.length, 0)
  const tenures = probes.reduce((sum, probe) => sum + probe.tenures.size, 0)
  const { outcomes, errors } = clients
  return { outcomes, errors, faults: injected, recoveriesMs, watched, tenures, findings }
}

/** Starts one probe on each host. The first is the owner. */
async function startProbes(bed: Bed, isPlanted: boolean): Promise<readonly Probe[]> {
  const probes = bed.hosts.map(
    (host, at) =>
      new Probe(host, { name: `on-${host.name}`, leaseTtlMs, watchFrom: 1, isFaulty: isPlanted && at === 0 }),
  )
  await Promise.all(probes.map((probe) => probe.joined()))
  await eventually(() => probes[0]?.ask('own'))
  return probes
}

async function disturb(bed: Bed, probes: readonly Probe[], round: Round): Promise<void> {
  const heals: faults.Heal[] = []
  for (const fault of round.faults)
    for (const probe of probes) if (probe.host.name === fault.host) heals.push(await inject(bed, probe, fault))
  await delay(round.durationMs)
  for (const heal of heals) await heal()
}

async function inject(bed: Bed, probe: Probe, { kind, degree }: Fault): Promise<faults.Heal> {
  const { host } = probe
  const others = bed.hosts.filter((other) => other !== host)
  const upTo = (most: number): number => 1 + Math.floor(degree * most)
  switch (kind) {
    case 'cut':
      return faults.cut(bed, [host], others)
    case 'one-way-cut':
      return degree < 0.5 ? faults.cutOneWay(bed, [host], others) : faults.cutOneWay(bed, others, [host])
    case 'bridge':
      return faults.cut(bed, [host], others.splice(upTo(others.length) - 1, 1))
    case 'loss':
      return faults.lose(bed, host, upTo(40))
    case 'delay':
      return faults.delay(bed, host, upTo(400), upTo(100))
    case 'stopped-host':
      return faults.pause(host)
    case 'killed-host': {
      const switchOn = await faults.switchOff(host, daemons)
      return () => switchOn().then(() => probe.restart())
    }
    case 'killed-member':
      await probe.program.kill()
      return () => probe.restart()
    case 'killed-etcd':
      return faults.killEtcd(host)
    case 'full-disk':
      return faults.fillDisk(host)
    case 'slow-disk':
      return faults.slowDisk(host, upTo(1_500))
  }
}
