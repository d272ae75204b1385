/** Gives a thin client its engine and what it needs of Node. */
import { seededRandom } from '../../../base/random.ts'
import { memberId } from '../../../base/identifiers.ts'
import { openPostgresEngine, type PostgresOptions } from '../../../engines/postgres/postgres-engine.ts'
import { hostClock } from '../../../os/host-clock.ts'
import { warnOnProcess } from '../../../os/process-warning.ts'
import { currentFolder } from '../../../os/working-folder.ts'
import { ThinClient } from '../../thin-client.ts'
import { openConverted } from '../conversion/open-converted.ts'
import { ProjectFiles } from '../../../compute/node/jobs/project-files.ts'
import { contentHashes, openBucket } from '../../../core/node/platform/content-folder.ts'
import { hostCrypto } from '../../../core/node/platform/host-crypto.ts'
import { createsByDefault, refuseMisspeltVariables } from '../../../core/node/local/system-choice.ts'
import { projectFolder } from '../../../core/node/local/state-folder.ts'
import { registeredTracer } from '../../../core/node/telemetry/registered-tracer.ts'
import { withSystemTime } from '../../../platform/system-time.ts'
import { encryptionKeyOf } from '../../../core/node/local/encryption-key.ts'

interface ClientOptions extends PostgresOptions {
  readonly release: string | undefined
  readonly encryptionKey: string | undefined
}

export async function openClient({ release, encryptionKey, ...options }: ClientOptions): Promise<ThinClient> {
  refuseMisspeltVariables()
  const tracerOf = await registeredTracer()
  const creates = options.creates ?? createsByDefault()
  const engine = await openConverted(() => openPostgresEngine({ ...options, creates }), {
    raiseFormat: () => raiseFormat(options),
    encryptionKey: encryptionKeyOf(encryptionKey),
  })
  return new ThinClient({
    engine,
    clock: withSystemTime(hostClock, engine.time),
    crypto: hostCrypto,
    random: seededRandom(new DataView(hostCrypto.randomBytes(4).buffer).getUint32(0)),
    tracer: tracerOf?.(memberId('client')),
    hashes: contentHashes,
    openBucket,
    // The client counts as a host of its own, so no member looks for a module at this machine's paths.
    project: new ProjectFiles(projectFolder(currentFolder() ?? '/'), '(client)', process.argv[1]),
    release,
    warn: warnOnProcess,
  })
}

async function raiseFormat({ address, signal, password }: PostgresOptions): Promise<void> {
  const { PostgresTransfer } = await import('../../../engines/postgres/postgres-transfer.ts')
  const { raiseFormatIfStopped } = await import('../conversion/earlier-members.ts')
  await using transfer = await PostgresTransfer.begin(address, signal, password)
  await raiseFormatIfStopped(transfer, signal)
}
