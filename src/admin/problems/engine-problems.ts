/** The problems of the engine, and of this host's certificates and address. They can be found without joining. */
import { statfsSync, statSync } from 'node:fs'
import { join } from 'node:path'
import { type CardumenError, isCardumenError, recoverWith } from '../../base/cardumen-error.ts'
import { engineOutage } from '../../base/temporary-errors.ts'
import { isEnrolled } from '../../core/node/local/state-folder.ts'
import type { PostgresAddress } from '../../engines/postgres/connection/postgres-address.ts'
import type { Result } from '../finding.ts'
import { size } from '../units.ts'
import { type Problem, problem, type ProblemKind } from './system-problem.ts'

export interface EngineFacts {
  readonly kind: 'sqlite' | 'etcd' | 'postgres'
  readonly version?: string | undefined
  /** Undefined if the engine does not answer, or does not tell. */
  readonly sizeBytes?: number | undefined
  /** The quota of etcd, or the size at which SQLite fills its disk. PostgreSQL does not tell. */
  readonly limitBytes?: number | undefined
}

export interface EngineReader extends AsyncDisposable {
  read(): Promise<{ readonly facts: EngineFacts; readonly problems: readonly Problem[] }>
}

export const freeDiskBytesMin = 256 * 1_048_576
const postgresTimeoutMs = 3_000

/** Each engine's code is loaded only for a system that has it. */
export async function openEngineReader(folder: string, postgres: PostgresAddress | undefined): Promise<EngineReader> {
  if (postgres !== undefined) return await postgresReader(postgres)
  if (isEnrolled(folder)) return await etcdReader(folder)
  return { read: () => Promise.resolve(readSqlite(folder)), [Symbol.asyncDispose]: () => Promise.resolve() }
}

function readSqlite(folder: string): Awaited<ReturnType<EngineReader['read']>> {
  const sizeOf = (name: string): number => statSync(join(folder, name), { throwIfNoEntry: false })?.size ?? 0
  const { bavail, bsize } = statfsSync(folder)
  const sizeBytes = sizeOf('state.db') + sizeOf('state.db-wal')
  const freeBytes = bavail * bsize
  const facts = { kind: 'sqlite', sizeBytes, limitBytes: sizeBytes + freeBytes } as const
  if (freeBytes >= freeDiskBytesMin) return { facts, problems: [] }
  const detail = `the disk of ${folder} has only ${size(freeBytes)} free, and the state takes ${size(sizeBytes)}`
  const next =
    'Free some space, or run "cardumen work runs --purge", which removes everyone\'s finished runs with their results. Writes are refused on a full disk.'
  return { facts, problems: [problemOf('engine-space', 'SQLite', { result: 'warn', detail, next })] }
}

async function etcdReader(folder: string): Promise<EngineReader> {
  const [{ EtcdInspector }, { enrolledHost }, health] = await Promise.all([
    import('../../engines/etcd/etcd-inspector.ts'),
    import('../../core/node/hosts/host-file.ts'),
    import('../host-health.ts'),
  ])
  const inspector = new EtcdInspector(enrolledHost(folder).engine)
  return {
    async read() {
      const host = enrolledHost(folder)
      const [report, ofAddress] = await Promise.all([
        inspector.inspect().catch(recoverWith(undefined, ...engineOutage, 'engine-refused', 'closed')),
        health.addressProblems(host),
      ])
      const all = [...(report ? health.etcdProblems(report) : []), ...ofAddress, ...health.certificateProblems(host)]
      const { version, sizeBytes, quotaBytes } = report ?? {}
      return {
        facts: { kind: 'etcd', version, sizeBytes, limitBytes: quotaBytes === Infinity ? undefined : quotaBytes },
        problems: all.map((each) => problemOf(each.kind, each.subject, each, each.sinceMs)),
      }
    },
    [Symbol.asyncDispose]: () => Promise.resolve(inspector[Symbol.dispose]()),
  }
}

async function postgresReader(address: PostgresAddress): Promise<EngineReader> {
  const { PostgresInspector, passingResults } = await import('../postgres-health.ts')
  const inspector = new PostgresInspector(address, postgresTimeoutMs)
  return {
    async read() {
      try {
        const report = await inspector.inspect()
        const { version, sizeBytes, isReadable } = report
        return {
          facts: { kind: 'postgres', version, sizeBytes: isReadable ? sizeBytes : undefined },
          problems: postgresProblems(passingResults(report, inspector.address.schema)),
        }
      } catch (error) {
        if (!isCardumenError(error)) throw error
        return { facts: { kind: 'postgres' }, problems: [failureProblem(error)] }
      }
    },
    [Symbol.asyncDispose]: () => inspector[Symbol.asyncDispose](),
  }
}

export function postgresProblems(results: readonly Result[]): Problem[] {
  return results.map((each) =>
    problemOf('engine-health', 'PostgreSQL', { ...each, detail: `PostgreSQL: ${each.detail}` }),
  )
}

/** For a request that PostgreSQL has refused or not answered. */
export function failureProblem({ code, message, hint }: CardumenError): Problem {
  const result = { result: 'fail', detail: message.replace(/\.$/, ''), next: hint } as const
  return problemOf(code === 'disk-full' ? 'engine-space' : 'engine-health', 'PostgreSQL', result)
}

function problemOf(kind: ProblemKind, subject: string, { result, detail, next }: Result, sinceMs?: number): Problem {
  const severity = result === 'fail' ? 'error' : 'warning'
  return problem(kind, {
    subject,
    severity,
    sinceMs,
    why: `${detail}.`,
    ...(next && { next }),
    commands: ['cardumen doctor'],
  })
}
