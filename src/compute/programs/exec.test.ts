/** The choice among members that were asked for an executable. */
import assert from 'node:assert/strict'
import { it } from 'node:test'
import { type Candidate, mostSuitable } from './exec.ts'
import type { JobServer } from '../jobs/job-servers.ts'

function on(host: string, { inFlight = 0, ...differences } = {} as Record<string, number>): Candidate {
  const offer = { arch: 'x64', cores: 4, load: 0, freeMegabytes: 4_096, processes: 0, ...differences }
  return { host, offer, site: { inFlight } as JobServer }
}

/** The last candidate is the best. */
const cases: Readonly<Record<string, readonly Candidate[]>> = {
  'the host with less load': [on('a', { load: 3 }), on('b', { load: 1 })],
  'the host with more cores': [on('a'), on('b', { cores: 16, load: 1 })],
  'the host with more free memory': [on('a', { freeMegabytes: 200 }), on('b', { load: 1 })],
  'an idle host before one with very much memory': [on('a', { freeMegabytes: 500_000, load: 1 }), on('b')],
  'a host on which nothing is being started': [on('a', { inFlight: 1 }), on('b')],
  'the host whose members together run less': [on('a'), on('a', { processes: 2 }), on('b', { processes: 1 })],
  'the member of a host that runs less': [on('a', { processes: 1 }), on('a')],
  'a busy host before one that cannot run it': [{ ...on('a'), obstacle: 'no' }, on('b', { load: 99 })],
}

for (const [name, candidates] of Object.entries(cases)) {
  it(`an executable goes to ${name}`, () => {
    assert.equal(mostSuitable(candidates), candidates.at(-1))
    assert.equal(mostSuitable(candidates.toReversed()), candidates.at(-1))
  })
}
