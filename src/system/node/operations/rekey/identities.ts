/** Reads the kept identities of a system, and pairs each with its next key. */
import { concatBytes } from '../../../../base/bytes.ts'
import { revision } from '../../../../base/identifiers.ts'
import { secretsInClosed } from '../../../../kernel/capabilities/closed-keys.ts'
import { identityOf, identityPrefix, secretsBytes } from '../../../../kernel/capabilities/identity.ts'
import { KeyChange } from '../../../../kernel/capabilities/key-change.ts'
import { Revocations } from '../../../../kernel/capabilities/revocations.ts'
import { entriesOf, unreadableRow } from '../../../../kernel/engine-rows.ts'
import { getPortBytes } from '../../../../kernel/ports/port-proof.ts'
import type { Crypto } from '../../../../platform/crypto.ts'
import type { Engine } from '../../../../platform/engine.ts'
import { hostCrypto } from '../../../../core/node/platform/host-crypto.ts'

export interface ChangingIdentity {
  readonly name: string
  /** Its secrets before the change. */
  readonly before: Uint8Array
  readonly change: KeyChange
}

/** By their ports. */
export type ChangingIdentities = ReadonlyMap<string, ChangingIdentity>

/** An identity that an interrupted command has closed keeps the key that was drawn then. */
export async function changingIdentities(engine: Engine, crypto: Crypto = hostCrypto): Promise<ChangingIdentities> {
  const identities = new Map<string, ChangingIdentity>()
  for await (const { key, value } of entriesOf(engine, identityPrefix)) {
    const name = key.slice(identityPrefix.length)
    if (name.includes('/')) continue
    const [before, after] =
      (value.length === secretsBytes ? [concatBytes([value]), nextSecrets(crypto, value)] : secretsInClosed(value)) ??
      []
    if (before?.length !== secretsBytes || after?.length !== secretsBytes) throw unreadableRow(key, value)
    const next = identityOf(crypto, after, name)
    const revocations = new Revocations(Date.now)
    await revocations.load({ engine, identity: name, port: next.port, portRevision: revision(0) })
    const change = new KeyChange(identityOf(crypto, before, name), next, engine.systemId, revocations)
    identities.set(next.port, { name, before, change })
  }
  return identities
}

/** The secrets end with the identifier of the key, which must differ from the old one. */
function nextSecrets(crypto: Crypto, secrets: Uint8Array): Uint8Array {
  for (;;) {
    const next = concatBytes([secrets.subarray(0, getPortBytes), crypto.randomBytes(secretsBytes - getPortBytes)])
    if (next.at(-1) !== secrets.at(-1)) return next
  }
}
