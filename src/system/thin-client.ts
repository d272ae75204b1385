/**
 * Connects the clients of runs and topics to an engine, without a member: no lease, no links, and nothing in the background.
 *
 * Only members can ask the directory. So a queue is found by its rows, and the messages of topics are staged for a member.
 */
import { CardumenError, invalidOption } from '../base/cardumen-error.ts'
import { address, incarnation, memberId } from '../base/identifiers.ts'
import { Lazy } from '../base/lazy.ts'
import { issuerOf } from '../kernel/capabilities/issuer.ts'
import { Audit } from '../kernel/standard/audit.ts'
import type { Project } from '../platform/project.ts'
import type { Participant } from '../core/store/participant.ts'
import { stagingOf } from '../core/store/staged-rows.ts'
import { StagedWrites } from '../core/store/staged-writes.ts'
import type { SharedStoreParts } from '../core/contents/shared-store.ts'
import { collectShared, sharedValues } from '../core/contents/shared-values.ts'
import type { PublishOptions, Topic } from '../coordination/topics/interface.ts'
import { checkTopic, outgoingOf, stagedPublishOf } from '../coordination/topics/publishing.ts'
import { DurableClient } from '../work/runs/client.ts'
import { KnownWorkers } from '../work/runs/code/live-workers.ts'
import { sqlTranslators } from '../work/runs/start/sql-calls.ts'
import { runAppliers } from '../work/runs/start/staged-runs.ts'
import { Versions } from '../work/runs/code/module-versions.ts'
import { namesToRow } from '../core/naming/directory/client.ts'
import { readRoot } from '../core/naming/directory/root.ts'
import { checkTarget } from '../core/naming/resources/interface.ts'
import { checkWrite } from '../work/replay/step.ts'
import { QueuePaths } from './queue-paths.ts'
import { keeperOf } from './refused-rows.ts'

/** Members draw their incarnations from the engine's revisions, which stay below this. */
const incarnationMin = 2 ** 48

export interface ClientEnvironment
  extends Pick<Participant, 'engine' | 'clock' | 'crypto' | 'random' | 'tracer'>,
    Pick<SharedStoreParts, 'hashes' | 'openBucket'> {
  readonly project: Project
  readonly release: string | undefined
  warn(this: void, text: string): void
}

export class ThinClient {
  readonly runs: DurableClient
  readonly #self: Participant & { endError: CardumenError | undefined }
  readonly #staged: StagedWrites
  readonly #root = new Lazy(() => {
    const self = this.#self
    // A capability that is not bound needs no key.
    const keptCapability = async (identity: string, object: number) =>
      await (await issuerOf(self, identity, new Uint8Array(0))).mint(object)
    return readRoot({ engine: self.engine, keptCapability })
  })

  constructor(environment: ClientEnvironment) {
    const { engine, clock, crypto, random, tracer, hashes, openBucket, project, release, warn } = environment
    // A random incarnation makes this client's generated keys unique, without a write to the engine.
    const life = crypto.randomBytes(6).reduce((sum, byte) => sum * 256 + byte, 0) + incarnationMin
    const self = address(memberId('client'), incarnation(life))
    const member = {
      engine,
      clock,
      crypto,
      random,
      tracer,
      address: self,
      audit: new Audit({ engine, clock, self, userOf: () => undefined }),
      background: engine.background,
      endError: undefined,
      // A thin client does not watch which features are in use, so it assumes that all are.
      onceInUse: (_: string, listener: () => void) => listener(),
    }
    this.#self = member
    const storeParts = { engine, clock, crypto, hashes, openBucket, writer: member.address, warn }
    const contents = sharedValues(storeParts)
    const versions = new Versions(member, project, release)
    const queues = new QueuePaths(member, () => this.#root.get())
    this.runs = new DurableClient({
      member,
      contents,
      versions,
      workers: new KnownWorkers(member, versions.order),
      warnings: undefined,
      beforeStart: () => Promise.resolve(),
      queueIdOf: (queue) => queues.idOf(pathOf('queue', queue)),
      knownQueueIdOf: async (queue) => await queues.knownIdOf(pathOf('queue', queue)),
      staged: () => Promise.resolve(this.#staged),
      collectValues: () => collectShared(storeParts),
    })
    const appliers = runAppliers({ member, contents, starts: this.runs.starts })
    const translators = sqlTranslators({ member, starts: this.runs.starts, queueIdOf: (path) => queues.idOf(path) })
    const keep = keeperOf(contents)
    this.#staged = new StagedWrites({ member, staging: stagingOf(engine), appliers, translators, keep, warn })
  }

  /** Whether the engine has failed for good, as after a failover that lost commits. Only a new client works then. */
  get hasFailed(): boolean {
    return this.#self.engine.failure !== undefined
  }

  async publish(topic: Topic, message: unknown, options: PublishOptions = {}): Promise<void> {
    checkTopic('publish', topic)
    checkWrite('client', 'publish')
    const path = pathOf('topic', topic.target)
    const prepare = stagedPublishOf(outgoingOf(topic, message, options), () => path)
    if (options.transaction !== undefined) {
      await this.#staged.stage(options.transaction, prepare)
      return
    }
    await this.#staged.handOver(prepare, { ...options, subject: `publish(${topic.name})` })
  }

  close(): Promise<void> {
    this.#self.endError = new CardumenError('closed', 'this client was closed.')
    return this.#self.engine.close()
  }
}

function pathOf(kind: 'queue' | 'topic', target: unknown): string {
  if (typeof target !== 'string')
    throw invalidOption(`The ${kind} of a client`, 'not a path', `one such as "/${kind}s/orders"`)
  checkTarget(target, kind)
  return `/${namesToRow(target).join('/')}`
}
