/** The operations that give mounts one transaction for each system call. */
import { CardumenError } from '../../../base/cardumen-error.ts'
import { Capability } from '../../../kernel/capabilities/capability.ts'
import type { Member } from '../../../kernel/member.ts'
import type { CallContext, Handlers } from '../../../kernel/service.ts'
import type { Served } from '../../../kernel/serving.ts'
import { mayBeFile } from '../file-objects.ts'
import { putFolderMode } from '../folder-modes.ts'
import { needRight } from './column-access.ts'
import { checkCarried } from './carried-rows.ts'
import { askingOf, planEdit, planLink } from './edits.ts'
import { type LeasingOperations, rootObject, type Written } from './interface.ts'
import type { Leases } from './name-leases.ts'
import { nameOf } from './row-names.ts'
import { later, type Target } from './transaction-plan.ts'
import { soleKeyOf } from './rows.ts'
import { unknownDirectory } from './directory-store.ts'
import type { Decide, Writes } from './directory-writes.ts'

type Input<Name extends keyof LeasingOperations> = Parameters<Handlers<LeasingOperations>[Name]>[0]

export class MountChanges {
  readonly #member: Member
  readonly #served: Served
  readonly #writes: Writes
  readonly #leases: Leases

  constructor(member: Member, served: Served, writes: Writes, leases: Leases) {
    this.#member = member
    this.#served = served
    this.#writes = writes
    this.#leases = leases
  }

  storeFiles(files: Input<'storeFiles'>, context: CallContext): Promise<Written> {
    if (files.length === 0 || !files.every(({ capability }) => mayBeFile(capability)))
      throw new CardumenError('option-invalid', 'storeFiles needs at least one file, and takes no other objects.')
    for (const { capability, rows } of files) {
      if (rows === undefined) continue
      if (this.#member.roleOf(context.caller) !== 'mount')
        throw new CardumenError('operation-unsupported', 'Only a mount can send the record of a file with its name.')
      checkCarried(capability, rows)
    }
    const areNew = files.every(({ kind }) => kind === 'enter')
    const asking = askingOf(this.#member.clock, areNew ? 'enter' : 'replace', context)
    const decide: Decide = (plan, targets) => {
      for (const [at, file] of files.entries()) {
        planEdit(plan, targets[at] as Target, { ...file, capabilities: [file.capability] }, asking)
        if (file.rows !== undefined) plan.carry(file.rows)
      }
    }
    const paths = files.map(({ name }) => [name])
    return this.#writes.run(asking, paths, decide, { areNew })
  }

  link({ original, expected, name }: Input<'link'>, context: CallContext): Promise<Written> {
    const asking = askingOf(this.#member.clock, 'enter', context)
    return this.#writes.run(asking, [[original], [name]], (plan, [source, target]) =>
      planLink(plan, source as Target, expected, target as Target, asking),
    )
  }

  async removeFolder({ name, folder, expected }: Input<'removeFolder'>, context: CallContext): Promise<Written> {
    const { caller } = context
    const opened = this.#served.opens(folder, { operation: 'std.destroy', caller })
    if (opened === undefined || opened.object <= rootObject)
      throw new CardumenError('access-refused', 'The capability does not open a folder that can be destroyed.')
    needRight(opened.rights, 'destroy', 'removeFolder')
    const { object } = opened
    const asking = askingOf(this.#member.clock, 'remove', context)
    const note = { who: caller, port: Capability.portOf(folder), object, branch: folder.branch }
    const sole = soleKeyOf(object)
    const decide: Decide = (plan, [target], head) => {
      planEdit(
        plan,
        target as Target,
        { kind: 'remove', expected, expectedObject: object, isOfEmptyFolder: true },
        asking,
      )
      if (head?.value === undefined) throw unknownDirectory()
      if (head.value.count > 0) throw new CardumenError('directory-not-empty', `${name} is not empty.`)
      const audited = this.#member.audit.operation({ what: 'destroyed', ...note })
      plan.also(head.condition, { kind: 'delete', key: head.key }, audited)
      plan.carry({ conditions: [{ kind: 'present', key: sole }], then: [{ kind: 'delete', key: sole }] })
    }
    try {
      return await this.#writes.run(asking, [[name]], decide, { otherDirectory: object })
    } finally {
      await this.#leases.recallDirectory(object, caller)
    }
  }

  async setAttributes({ mode, modifiedMs, named }: Input<'setAttributes'>, context: CallContext): Promise<Written> {
    const { object: folder, caller } = context
    needRight(context.rights, 'modify', 'setAttributes')
    const asking = askingOf(this.#member.clock, 'setAttributes', context)
    const decide: Decide = (plan, _, head) => {
      if (head?.value === undefined) throw unknownDirectory()
      const { value } = head
      const times = { modifiedMs: modifiedMs ?? value.modifiedMs, changedMs: later(value.changedMs, asking.nowMs) }
      plan.putHead(folder, { ...value, ...times, changes: [] })
      plan.also(head.condition, ...(mode === undefined ? [] : [putFolderMode({ folder, mode })]))
    }
    const parent = named && this.#served.opens(named.parent, { operation: 'lookup', caller })
    const recall = named && parent && { directory: parent.object, name: nameOf(named.name) }
    try {
      return await this.#writes.run(asking, [], decide, { otherDirectory: folder })
    } finally {
      await Promise.all([
        recall && this.#leases.recallName(caller, recall),
        this.#leases.recallDirectory(folder, caller),
      ])
    }
  }
}
