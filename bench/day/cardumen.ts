/** Cardumen's built package, set up as the guide to queues teaches. */
import { subscribe } from 'node:diagnostics_channel'
import { Server as HttpServer } from 'node:http'
import type { Server } from 'node:net'
import type { System } from '../../src/cardumen.ts'
import { type Contender, LIMITS, type Setup } from './contender.ts'
import { ATTEMPTS, FUNCTIONS, type Job, type Payload, STEPS } from './job.ts'

type Body = (payload: Payload) => Promise<void>

const SECOND_LIMITS = { ...LIMITS, ratePerGroup: { calls: 20, perMs: 1_000 } }

export async function open(setup: Setup): Promise<Contender> {
  const { library, home, url, hasLimits, hasClosedPorts, hasSecondQueue, retentionMs, claimAhead } = setup
  const { defineWork, join, step } = (await import(library)) as typeof import('../../src/cardumen.ts')
  if (hasClosedPorts) closePorts()
  const system = await join({
    home,
    engine: url,
    ...(setup.encryptionKey !== undefined && { encryptionKey: setup.encryptionKey }),
  })
  const queue = system.queue('/queues/day', hasLimits ? LIMITS : { ...(setup.hasOrderedGroups && { perGroup: 1 }) })
  await queue.describe()
  const second = hasSecondQueue ? system.queue('/queues/limited', SECOND_LIMITS) : queue
  const declared = functionsOf(async () => undefined)
  const work = system.open(defineWork('day', declared))
  return {
    add({ name, payload, tag, priority, group, delayMs }) {
      const tags = tag === undefined ? undefined : [tag]
      const chosen = name === 'webhook' || name === 'report' ? second : queue
      const options = {
        queue: chosen,
        key: payload.key,
        attempts: ATTEMPTS,
        tags,
        priority,
        group,
        delayMs,
        retentionMs,
      }
      return work[name].with(options).start(payload)
    },
    async serve(concurrency, perform) {
      const functions = functionsOf(async (payload) => {
        if (payload.isPrinting) console.log(`working on ${payload.key}`)
        if (!payload.hasSteps) return await perform(payload)
        for (const [index, name] of STEPS.entries()) await step(name, () => perform(payload, index))
      })
      await system.serve(defineWork('day', functions), { concurrency, ...(claimAhead !== undefined && { claimAhead }) })
      return { after: async () => checkRoutes(system, hasClosedPorts ? 'relayed' : 'direct') }
    },
    async isSettled() {
      const { ready, held = 0, running, waiting, failed } = await queue.describe()
      if (failed > 0) throw new Error(`${failed} jobs have failed.`)
      return ready + held + running + waiting === 0
    },
    close: () => system.close(),
  }
}

function functionsOf(body: Body): Record<Job['name'], Body> {
  const entries = FUNCTIONS.map((name) => [name, (payload: Payload) => body(payload)])
  return Object.fromEntries(entries) as Record<Job['name'], Body>
}

/** Stands in for a firewall: every server of this process but the web server drops the connections that it gets. */
function closePorts(): void {
  subscribe('tracing:net.server.listen:asyncStart', (message) => {
    const { server } = message as { server: Server }
    if (!(server instanceof HttpServer)) server.maxConnections = 0
  })
}

function checkRoutes(system: System, expected: 'direct' | 'relayed'): void {
  for (const { peer, route } of system.internals.member.status().links.peers)
    if (route !== undefined && route !== expected) throw new Error(`The link to ${peer} is ${route}, not ${expected}.`)
}
