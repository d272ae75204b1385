/** Finds the modules of stored runs in a project that is not deployed yet. Unlike a member, it announces nothing. */
import type { Member } from '../../../../kernel/member.ts'
import type { Project } from '../../../../platform/project.ts'
import { namesOf, readMoves } from './module-moves.ts'
import { unlessUnreadable } from '../state/rows.ts'
import { Versions } from './versions.ts'

export class ModuleFinder {
  readonly #member: Member
  readonly #project: Project
  readonly #versions: Versions

  constructor(member: Member, project: Project) {
    this.#member = member
    this.#project = project
    this.#versions = new Versions(member, project, undefined)
  }

  async idOf(url: string): Promise<string> {
    return await this.#versions.idOf(url, false)
  }

  async latestNameOf(module: string): Promise<string> {
    return namesOf(await readMoves(this.#member.engine), module)[0] ?? module
  }

  /** Never the copy that the module was last started from, unless its identifier is that URL and it has no successor. */
  async urlOf(module: string, candidates: readonly string[]): Promise<string | undefined> {
    const last = await this.#versions.lastStart(module).catch(unlessUnreadable)
    const own = this.#versions.ownFiles(module, undefined)?.url
    if (last === undefined || last.name !== undefined || (own !== undefined && own !== module)) return own
    return this.#project.packages.successorOf(last, candidates) ?? own
  }
}
