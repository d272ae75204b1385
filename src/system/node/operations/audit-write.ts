/** The entry of the audit for a command that changes keys, which it commits together with the change. */
import { address, incarnation, memberId } from '../../../base/identifiers.ts'
import { Audit, type AuditAct } from '../../../kernel/standard/audit.ts'
import { hostClock } from '../../../os/host-clock.ts'
import { personName } from '../../../os/user-name.ts'
import type { Engine, Operation } from '../../../platform/engine.ts'

/** The command need not be a member. @param revision - of the row that it replaces, which no other change has. */
export function auditWrite(
  engine: Engine,
  command: 'rekey' | 'encrypt',
  revision: number,
  note: { readonly what: AuditAct; readonly name: string },
): Operation {
  const self = address(memberId(command), incarnation(revision))
  return new Audit({ engine, clock: hostClock, self, userOf: personName }).operation({ ...note, who: self })
}
