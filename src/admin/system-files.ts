/** The folders of `/system`: a text file for each host, member, program, queue and run, with one fact on each line. */
import { arch, availableParallelism, freemem, loadavg } from 'node:os'
import { CardumenError, recoverWith } from '../base/cardumen-error.ts'
import { redacted, visible } from '../base/safe-text.ts'
import { attempt } from '../base/thrown.ts'
import { plain } from '../core/node/local/plain-value.ts'
import type { System } from '../system/system.ts'
import { hiddenFields } from './hiding.ts'
import { reportsOf } from './member-reports.ts'
import { membersOf } from './shown-members.ts'
import { locationOf, programName, programsOf } from './running-programs.ts'
import { productTagsOf } from '../kernel/member-role.ts'
import { runName } from '../work/model/module-code.ts'

/** The number of runs listed for each state. Any other run can still be opened by its name. */
const runsListedMax = 1_000
const listedStates = ['running', 'ready', 'waiting', 'stopped', 'failed'] as const
const nameBytesMax = 255
const answerTimeoutMs = 2_000

interface TextFolder {
  list(): Promise<string[]>
  /** Undefined if there is no such file. */
  read(name: string): Promise<string | undefined>
}

export function systemFiles(system: System): Readonly<Record<string, TextFolder>> {
  const queues = async (): Promise<Map<string, { describe(): Promise<object> }>> =>
    new Map((await system.internals.work.queues.byPath()).map(([path, queue]) => [path.slice(1), queue]))
  return {
    hosts: folderOf(
      async () => system.members().map(({ host }) => host),
      async (name) => {
        const any = system.members().find(({ host }) => host === name)
        const own = membersOf(system).filter(({ host }) => host === name)
        const threads = own.reduce((sum, entry) => sum + (Number(productTagsOf(entry)['threads']) || 0), 0)
        return (
          any && { name, site: any.site, ...(await machineOf(system, name)), threads, members: own.map(({ id }) => id) }
        )
      },
    ),
    members: folderOf(
      async () => membersOf(system).map(({ id }) => id),
      async (name) => (await reportsOf(system)).find((report) => report.name === name),
    ),
    programs: folderOf(
      async () => (await programsOf(system)).listed.filter(({ info }) => info.state !== 'ended').map(locationOf),
      async (name) => {
        const { listed, silent } = await programsOf(system)
        if (silent.some((member) => name.endsWith(`@${member}`)))
          throw new CardumenError('timed-out', `The member of the program ${name} does not answer.`)
        const program = listed.findLast((each) => locationOf(each) === name)
        return program && { name: programName(program), member: program.memberId, ...program.info }
      },
    ),
    queues: folderOf(
      async () => [...(await queues()).keys()],
      async (name) => await (await queues()).get(name)?.describe(),
    ),
    runs: folderOf(
      async () => (await Promise.all(listedStates.map((state) => firstKeys(system.runs.list({ state }))))).flat(),
      (key) =>
        system.runs
          .get(key)
          .describe({ stepsLimit: 0 })
          .then(({ steps: _, stepsCursor: __, ...run }) => run, recoverWith(undefined, 'run-unknown')),
    ),
  }
}

async function machineOf(system: System, host: string): Promise<object | undefined> {
  const offer = await offerOf(system, host)
  return (
    offer && {
      architecture: offer.arch,
      cores: offer.cores,
      load: Number(offer.load.toFixed(2)),
      freeMemoryMegabytes: offer.freeMegabytes,
    }
  )
}

/** The figures by which `exec` chooses a host. Another host reports them only if it runs programs. */
async function offerOf(
  system: System,
  host: string,
): Promise<{ arch: string; cores: number; load: number; freeMegabytes: number } | undefined> {
  const members = system.members().filter((each) => each.host === host)
  if (members.some(({ id }) => id === system.name)) {
    const freeMegabytes = Math.floor(freemem() / 1_048_576)
    return { arch: arch(), cores: availableParallelism(), load: loadavg()[0] ?? 0, freeMegabytes }
  }
  const { Run } = await import('../compute/interface.ts')
  const answers = system.internals.member
    .servers(runName)
    .filter((server) => members.some(({ address }) => address === server.address))
    .map(({ capability }) =>
      system.open(Run, capability).findExecutable({ file: 'sh' }, { timeoutMs: answerTimeoutMs }),
    )
  return await Promise.any(answers).catch(() => undefined)
}

async function firstKeys(runs: AsyncIterable<{ readonly key: string }>): Promise<string[]> {
  const keys: string[] = []
  for await (const { key } of runs) {
    keys.push(key)
    if (keys.length === runsListedMax) break
  }
  return keys
}

function folderOf(
  list: () => Promise<readonly string[]>,
  factsOf: (name: string) => Promise<object | undefined>,
): TextFolder {
  return {
    list: async () =>
      [...new Set(await list())].map(fileNameOf).filter((name) => Buffer.byteLength(name) <= nameBytesMax),
    async read(fileName) {
      const name = attempt(() => decodeURIComponent(fileName))
      const facts = name === undefined || name === '' ? undefined : await factsOf(name)
      return (
        facts &&
        Object.entries(facts)
          .filter(([, value]) => value !== undefined)
          .map(lineOf)
          .join('')
      )
    },
  }
}

function fileNameOf(name: string): string {
  return name.replaceAll(/[%/\p{Cc}]/gu, encodeURIComponent).replace(/^\./, '%2E')
}

function lineOf([field, value]: readonly [string, unknown]): string {
  const shown = plain(hiddenFields().inValue(value), false)
  return `${field}: ${visible(redacted(typeof shown === 'string' ? shown : JSON.stringify(shown)))}\n`
}
