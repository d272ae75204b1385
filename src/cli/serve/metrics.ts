/** `cardumen metrics`: prints the measurements of all members, or serves them to a scraper until it is interrupted. */
import { usageError } from '../../admin/errors.ts'
import { defineCommand, jsonOption, option, type StandardOptions } from '../shell/command.ts'
import { Interruption } from '../shell/interruption.ts'
import { joinExisting } from '../shell/joined.ts'
import { type HttpListenOptions, httpListenOptions, listenOptionsOf } from '../shell/listen-options.ts'
import { print } from '../shell/terminal.ts'

type Options = StandardOptions & HttpListenOptions & { readonly classic?: boolean }

export const metricsCommand = defineCommand({
  name: 'metrics',
  summary: 'print the measurements of all members, or serve them',
  description:
    'Prints the measurements of every member, the problems, and the state of runs, queues, subscriptions, schedules, services and the engine, as OpenMetrics. With --port it serves /metrics, /livez and /readyz instead, without a password.',
  inputs: [
    jsonOption,
    option('--classic', "print Prometheus' text format 0.0.4").conflicts(['json', 'port']),
    ...httpListenOptions('serve on this port; 0 takes a free one'),
  ],
  examples: [
    ['cardumen metrics', 'print them once'],
    ['cardumen metrics --port 9464', 'for a scraper on this machine'],
    ['cardumen metrics --port 9464 --listen 10.0.0.5', 'for a scraper in a private network'],
  ],
  run: (options) => (options.port === undefined ? printOnce(options) : serve(options)),
})

async function printOnce(options: Options): Promise<void> {
  const { listen, acceptHost, cert, key, accessLog } = options
  if ([listen, acceptHost, cert, key, accessLog].some((each) => each !== undefined))
    throw usageError('--listen, --accept-host, --cert, --key and --access-log need --port.')
  const { metricsTextOf } = await import('../../console/metrics/open-metrics.ts')
  const { readSystemFacts } = await import('../../console/metrics/system-families.ts')
  const { Surveyor } = await import('../../admin/problems/problem-survey.ts')
  const { Readings } = await import('../../core/members/metrics/inspect.ts')
  await using system = await joinExisting(options)
  const readings = await new Readings(system.internals.member, { isRecorded: false }).all()
  const members = readings.map(({ entry, values }) => ({ name: entry.id, host: entry.host, ...values }))
  if (options.json === true) return print(JSON.stringify({ members }))
  await using surveyor = new Surveyor(system.stateFolder, system)
  print(
    metricsTextOf(
      readings,
      await readSystemFacts(system, surveyor),
      options.classic === true ? 'classic' : 'open',
    ).trimEnd(),
  )
}

async function serve(options: Options): Promise<number | undefined> {
  if (options.json === true) throw usageError('--json cannot be used with --port.')
  const listening = listenOptionsOf(options)
  using interruption = new Interruption()
  const { listen } = await import('../../http/http-listener.ts')
  const { metricsHandler } = await import('../../console/metrics/metrics-handler.ts')
  await using system = await joinExisting(options)
  const listener = await listen('The server', metricsHandler(system, { hosts: options.acceptHost }), listening)
  try {
    print(`${listener.url}metrics`)
    return await interruption.untilStopped(system)
  } finally {
    await listener.close()
  }
}
