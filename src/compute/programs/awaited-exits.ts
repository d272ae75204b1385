/** The programs whose `exit` this member's tasks have asked for, as waits for `cardumen waits`. */
import type { Address } from '../../base/identifiers.ts'
import type { Member } from '../../kernel/member.ts'
import { type Begun, programNode, type Waits } from '../../kernel/task-waits.ts'

export interface StartedProgram {
  readonly module: string
  /** The member that runs it. */
  readonly site: Address
  readonly pid: number
}

export class Joins {
  readonly #member: Member
  /** Only the latest task that has asked for each. */
  readonly #joins = new Map<StartedProgram, Begun>()

  constructor(member: Member) {
    this.#member = member
  }

  onJoin(program: StartedProgram, exit: Promise<unknown>): void {
    const forget = (): boolean => this.#joins.delete(program)
    if (!this.#joins.has(program)) exit.then(forget, forget)
    this.#joins.set(program, { task: this.#member.currentTask(), sinceMs: this.#member.clock.now() })
  }

  addWaits({ waits }: Waits): void {
    const members = this.#member.members()
    for (const [{ module, site, pid }, begun] of this.#joins) {
      const host = members.find(({ address }) => address === site)?.host
      const inProgram = members.filter((entry) => entry.host === host && entry.pid === pid)
      const on = inProgram.map(({ address }) => ({ member: address, node: programNode }))
      waits.push({ ...begun, kind: 'join', what: `the end of ${module.split('/').at(-1)}`, on })
    }
  }
}
