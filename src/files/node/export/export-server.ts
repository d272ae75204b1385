/**
 * Answers the contracts of the directory and of files, both at one port, from a folder of this host.
 *
 * Files of the system never change, and clients cache them by capability. So the capability of an exported file names
 * one version of it, and is refused once the file has changed; the path then leads to a new one.
 */
import { CardumenError, recoverWith } from '../../../base/cardumen-error.ts'
import type { Capability } from '../../../kernel/capabilities/capability.ts'
import { rightsOf } from '../../../kernel/capabilities/rights.ts'
import type { Member } from '../../../kernel/member.ts'
import { type CallContext, defineService, type Handlers } from '../../../kernel/service.ts'
import type { Served } from '../../../kernel/serving.ts'
import { absent, columnNames, needColumn } from '../../../core/naming/directory/client.ts'
import { DirectoryService, type PackedRow, packedRow } from '../../../core/naming/directory/interface.ts'
import { fileNameOf, FileService } from '../../storage/interface.ts'
import { ExportedObjects } from './exported-objects.ts'
import type { HostEntry, HostFolder } from './host-folder.ts'
import { rowNameIfAny, SortedNames } from './sorted-names.ts'

const ExportService = defineService('export', { ...DirectoryService.operations, ...FileService.operations })
type ExportHandlers = Handlers<(typeof ExportService)['operations']>
type Answer<Name extends keyof ExportHandlers> = Awaited<ReturnType<ExportHandlers[Name]>>

const readRights = rightsOf(['read', 'owner', 'group', 'other'])
const masks = [readRights, readRights, readRights, 0]
const rowsPerPageMax = 256
const entriesAtOnceMax = 32
/** Each read holds an open file and a piece of it. */
const callsAtOnceMax = 128

export class ExportServer {
  /** Until the path leads here, callers have the capability of an earlier export, and must not hear that it is gone. */
  isEntered = false
  readonly #member: Member
  readonly #host: HostFolder
  readonly #root: HostEntry
  readonly #objects: ExportedObjects
  readonly #names: SortedNames
  readonly #served = Promise.withResolvers<Served>()

  constructor(member: Member, host: HostFolder, root: HostEntry) {
    this.#member = member
    this.#host = host
    this.#root = root
    this.#objects = new ExportedObjects(root)
    this.#names = new SortedNames(host)
  }

  /** Resolves to the server and the capability of the folder. @throws CardumenError `port-taken`. */
  async serve(identity: string): Promise<{ readonly served: Served; readonly capability: Capability }> {
    const served = await this.#member.serve(ExportService, this.#handlers(), {
      identity,
      speaksForItself: true,
      concurrency: callsAtOnceMax,
      objects: { info: (object) => this.#info(object) },
    })
    this.#served.resolve(served)
    return { served, capability: await this.#capabilityOf(this.#root, readRights) }
  }

  #handlers(): ExportHandlers {
    const refuse = (): never => {
      throw new CardumenError('right-missing', 'An exported folder is read-only.')
    }
    const lookUp = async (path: readonly string[], context: CallContext): Promise<Answer<'lookup'>> => {
      const entry = await this.#walk(path, context)
      return { found: { capabilities: [await this.#capabilityOf(entry, context.rights)], version: entry.changedUs } }
    }
    const ifAbsent = recoverWith({}, 'name-unknown')
    return {
      lookup: ({ path }, context) => lookUp(path, context),
      // Not at one moment: a host's folder has no snapshots.
      setlookup: ({ paths }, context) => Promise.all(paths.map((path) => lookUp(path, context).catch(ifAbsent))),
      getmasks: ({ path }, context) => this.#walk(path, context).then(() => ({ masks })),
      list: (input, context) => this.#page(input, context),
      sequence: async (_, context) => ({
        sequence: (await this.#folderOf(context)).changedUs,
        columns: columnNames.slice(0, 3),
      }),
      stat: async (_, { object }) => {
        const { sizeBytes, modifiedMs } = await this.#host.current(this.#fileOf(object))
        return { sizeBytes, modifiedMs }
      },
      read: ({ offset = 0, sizeBytes = Infinity }, { object }) =>
        this.#host.read(this.#fileOf(object), offset, sizeBytes),
      watch: () => {
        throw new CardumenError('operation-unsupported', 'An exported folder cannot be watched.')
      },
      enter: refuse,
      replace: refuse,
      remove: refuse,
      chmod: refuse,
      move: refuse,
      create: refuse,
      install: refuse,
    }
  }

  async #walk(path: readonly string[], context: CallContext): Promise<HostEntry> {
    let entry = await this.#folderOf(context)
    if (path.length === 0) throw new CardumenError('name-invalid', 'A path to a row must have at least one name.')
    for (const rowName of path) {
      if (!entry.isFolder) throw notAFolder()
      const name = fileNameOf(rowName)
      // This also refuses "..", and names with "/".
      const next = rowNameIfAny(name) === rowName ? await this.#host.child(entry, name) : undefined
      if (next === undefined) throw absent()
      entry = next
    }
    return entry
  }

  async #page(input: Parameters<ExportHandlers['list']>[0], context: CallContext): Promise<Answer<'list'>> {
    const folder = await this.#folderOf(context)
    const rowsMax = Math.max(1, Math.min(input.rowsMax, rowsPerPageMax))
    const rows: PackedRow[] = []
    const names: string[] = []
    const addRows = async (): Promise<void> => {
      const some = await Promise.all(names.splice(0).map((name) => this.#row(folder, name, input, context.rights)))
      rows.push(...some.filter((row) => row !== undefined))
    }
    for await (const name of this.#names.of(folder, input.prefix ?? '', input.after ?? '')) {
      if (names.push(name) === entriesAtOnceMax) await addRows()
      if (rows.length > rowsMax) break
      if (context.signal.aborted) throw new CardumenError('cancelled', 'The listing was cancelled.')
    }
    await addRows()
    return { rows: rows.slice(0, rowsMax), more: rows.length > rowsMax }
  }

  async #row(
    folder: HostEntry,
    name: string,
    wanted: { readonly columns: boolean; readonly capabilities: boolean },
    held: number,
  ): Promise<PackedRow | undefined> {
    const entry = await this.#host.child(folder, fileNameOf(name))
    if (entry === undefined) return undefined
    return packedRow({
      name,
      version: entry.changedUs,
      rights: held & readRights,
      count: 1,
      directory: entry.isFolder ? this.#objects.numberOf(entry) : undefined,
      enteredMs: Math.max(0, entry.modifiedMs),
      enteredBy: this.#member.address,
      masks: wanted.columns ? masks : undefined,
      capabilities: wanted.capabilities ? [await this.#capabilityOf(entry, held)] : undefined,
    })
  }

  async #capabilityOf(entry: HostEntry, held: number): Promise<Capability> {
    return (await this.#served.promise).capabilityFor(this.#objects.numberOf(entry), held & readRights)
  }

  #entryOf(object: number): HostEntry {
    if (this.isEntered) return this.#objects.entryOf(object)
    throw new CardumenError('try-again', 'The export is still starting; the call did not run.')
  }

  #folderOf({ object, rights }: CallContext): Promise<HostEntry> {
    const entry = this.#entryOf(object)
    if (!entry.isFolder) throw notAFolder()
    needColumn(rights)
    return this.#host.current(entry)
  }

  /** A folder answers as a directory of the system does, which has no operations of files. */
  #fileOf(object: number): HostEntry {
    const entry = this.#entryOf(object)
    if (entry.isFolder) throw new CardumenError('operation-unknown', 'An exported folder is not a file.')
    return entry
  }

  #info(object: number): string {
    if (object === 0) return 'server of an exported folder'
    const { isFolder, sizeBytes } = this.#objects.entryOf(object)
    return isFolder ? 'exported folder' : `exported file, ${sizeBytes} bytes`
  }
}

function notAFolder(): CardumenError {
  return new CardumenError('not-a-directory', 'A name in this path leads to a file.')
}
