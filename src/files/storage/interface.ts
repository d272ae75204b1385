/**
 * Files as programs see them, and what the server of a file answers.
 *
 * A file never changes. Its capability names it, and a row of the directory gives it a path; to replace a file is to
 * change that row. Paths consist of real file names: `file-names.ts` maps them to names of rows.
 */
import type { CardumenError } from '../../base/cardumen-error.ts'
import type { Signal } from '../../base/signal.ts'
import type { Capability } from '../../kernel/capabilities/capability.ts'
import { bytes, checked, finiteNumber, objectOf, optional, truth, wholeNumber } from '../../kernel/schemas.ts'
import { defineService } from '../../kernel/service.ts'
import { isDigest } from '../../platform/content-files.ts'
import { blockBytes } from '../../core/members/content-operations.ts'
import type { FileHandle, FileTransaction, FileTransactionOptions, OpenFileOptions } from './access/interface.ts'
import type { Durability } from '../../core/contents/interface.ts'
import type { FileData } from './file-data.ts'

export { folderModeDefault } from '../../core/naming/folder-modes.ts'
export type { BlobLike, FileData } from './file-data.ts'
export { fileNameOf, rowNameOf, rowPathOf } from './file-names.ts'

export const filesIdentity = '_files'
export const copiesDefault = 2
export const copiesMax = 16
/** The largest item of the stream `read`. */
export const pieceBytesMax = blockBytes
/** Larger ranges must be streamed. */
export const readBytesMax = 1_024 * 1_048_576
/** The most bytes that an uncommitted version may hold in memory. */
export const editBytesMax = 256 * 1_048_576

/** Any server can offer files by implementing this; the object of the capability is the file. */
export const FileService = defineService('file', {
  stat: {
    right: 'read',
    output: objectOf({
      sizeBytes: wholeNumber(),
      modifiedMs: finiteNumber(),
      digest: optional(checked('a SHA-256 in hexadecimal', isDigest)),
    }),
    idempotent: true,
  },
  /** A range that reaches beyond the end of the file is cut off there. `cache` allows the server to keep it in memory. */
  read: {
    right: 'read',
    input: objectOf({ offset: optional(wholeNumber()), sizeBytes: optional(wholeNumber()), cache: optional(truth()) }),
    output: bytes(pieceBytesMax),
    stream: true,
  },
})

/** A path, or the capability of a file or a folder. */
export type FileTarget = string | Capability

/** Bytes that come piece by piece. */
export type Pieces = Iterable<Uint8Array> | AsyncIterable<Uint8Array>

/**
 * Text is stored as UTF-8. A function gets the offset from which an upload continues. If the call fails, a Node stream
 * is destroyed, as by `pipeline`. A stream that has lost bytes to another reader is refused with `input-refused`.
 */
export type FileSource = FileData | ((offset: number) => Pieces) | { readonly file: string }

/**
 * The version that a row must have, or an earlier result of `stat` for it. The latter also notices that the path now leads
 * through another folder, whose row may have the same version.
 */
type ExpectedRow = number | Pick<FileEntry, 'version' | 'capability'>
/** The condition of a change: the name must have this version, or must not exist. */
export type ExpectedVersion = ExpectedRow | 'absent'

/** A name in a folder. */
export interface FileEntry {
  /** Empty for a capability, and for the root. */
  readonly name: string
  readonly kind: 'file' | 'folder' | 'other'
  readonly capability: Capability
  /** The version of the row, to pass as `expected`; 0 where there is no row. */
  readonly version: number
  /** Only in a listing: why the object could not be examined. Its kind is `other`, but it may be a file or a folder. */
  readonly unreachable?: CardumenError
}

/** What a file is to the programs that see it in a mount. `stat` leaves out an attribute that is false. */
export interface FileAttributes {
  readonly isExecutable?: boolean | undefined
  /** The contents are the link's target. Paths of `system.files` do not follow it. */
  readonly isSymbolicLink?: boolean | undefined
  /** The nine permission bits. `stat` leaves out 0o644 and 0o755. They do not limit `system.files`. */
  readonly mode?: number | undefined
}

/** The nine permission bits of a file, also where `stat` leaves them out. */
export function permissionsOf({ mode, isExecutable }: FileAttributes = {}): number {
  return mode ?? (isExecutable === true ? 0o755 : 0o644)
}

/** What a mount records with a version. A copy or an edit does not inherit it. */
export interface FileLineage {
  /** Tells mounts which versions are changes of one file. Other programs should leave it out. */
  readonly lineage?: string | undefined
}

/** A file with its size, digest and time. */
export interface FileStat extends FileEntry, FileAttributes, FileLineage {
  readonly kind: 'file'
  readonly sizeBytes: number
  /** SHA-256 in hexadecimal. Undefined for a file of another server, and for a partly changed one whose bytes are lost. */
  readonly digest: string | undefined
  /** Milliseconds since 1970. */
  readonly modifiedMs: number
  /** How many hosts should have it. */
  readonly copies: number
}

/** A folder, or another object that is not a file. */
export interface FolderStat extends FileEntry {
  readonly kind: 'folder' | 'other'
  /** The nine permission bits of a folder, unless they are 0o755. They do not limit `system.files`. */
  readonly mode?: number | undefined
  /** When the row was entered; 0 where there is no row. */
  readonly modifiedMs: number
}

/** What `files.stat` reports. */
export type Stat = FileStat | FolderStat

/** How a new file is stored. */
export interface CreateFileOptions extends FileAttributes, FileLineage {
  /** How many hosts should have it, as far as there are hosts. Default 2. */
  readonly copies?: number | undefined
  /** The guarantee when the call resolves. Default `synced`: every copy is on a disk. */
  readonly durability?: Durability | undefined
  /** The file is refused unless it has this SHA-256, in hexadecimal. */
  readonly sha256?: string | undefined
  /** Default: the time of the source if it is a file on disk, otherwise now. */
  readonly modifiedMs?: number | undefined
  /** Names the upload, so that a later call on this host with the same name continues it. */
  readonly upload?: string | undefined
  /** For a file without a path. True: it is collected unless its capability is stored in the system, or it is touched. */
  readonly temporary?: boolean | undefined
  /** Called with the bytes stored so far, including those of earlier attempts. */
  readonly onProgress?: ((doneBytes: number) => void) | undefined
  readonly signal?: Signal | undefined
}

/** The conditions for giving a file a name. */
export interface LinkOptions {
  /** Default: any file at this path is replaced. */
  readonly expected?: ExpectedVersion | undefined
  /** True: missing folders are created. */
  readonly parents?: boolean | undefined
}

/** Limits the rights that a new name gives. */
export interface CopyMasksOptions {
  /**
   * The masks of the original, if the new name is for a copy. No column gets more rights than these masks give it,
   * except the owners of the folder and the caller's own column.
   */
  readonly masksMax?: readonly number[] | undefined
}

/** The options of `files.put`. */
export interface PutOptions extends CreateFileOptions, LinkOptions, CopyMasksOptions {}

/** The options of `files.copy`. The time and the mode default to those of the original. */
export interface CopyFileOptions
  extends LinkOptions,
    CopyMasksOptions,
    Pick<CreateFileOptions, 'modifiedMs' | 'isExecutable' | 'mode'> {}

/** Which part of a file to read. */
export interface ReadFileOptions {
  readonly offset?: number | undefined
  /** Default: up to the end. A range that reaches beyond the end is cut off there. */
  readonly sizeBytes?: number | undefined
  readonly signal?: Signal | undefined
}

/** The options of `files.list`. */
export interface ListFilesOptions {
  /** True: with sizes and times. A file that cannot be read is then of the kind `other`. */
  readonly stat?: boolean | undefined
  /** Continues a listing after this name, which need not exist. */
  readonly after?: string | undefined
  readonly signal?: Signal | undefined
}

/** One of the changes that `files.install` makes together. */
export type FileChange =
  | { readonly kind: 'enter'; readonly path: string; readonly capability: Capability }
  | { readonly kind: 'replace'; readonly path: string; readonly capability: Capability; readonly expected: ExpectedRow }
  | { readonly kind: 'remove'; readonly path: string; readonly expected?: ExpectedRow }
  /** Changes nothing. The row must have the version `expected`; without one, it must not exist. */
  | { readonly kind: 'check'; readonly path: string; readonly expected?: ExpectedRow | undefined }

/** An uncommitted version of a file. It lives in this process, and only holds what was changed. */
export interface FileEdit {
  readonly sizeBytes: number
  /** Overwrites bytes, and extends the file if they reach beyond its end. @throws CardumenError `out-of-bounds`. */
  modify(offset: number, bytes: Uint8Array | string): void
  insert(offset: number, bytes: Uint8Array | string): void
  delete(offset: number, sizeBytes: number): void
  read(options?: ReadFileOptions): Promise<Uint8Array>
  /**
   * Makes a new file, at `path` or else at the path that was edited, if there is one.
   * @throws CardumenError `name-clash` if the edited path has changed meanwhile.
   */
  commit(options?: PutOptions & { readonly path?: string | undefined }): Promise<FileStat>
}

/** A file or folder that can be brought back. */
export interface DeletedFile {
  readonly path: string
  readonly kind: 'file' | 'folder'
  /** The version that its row had. */
  readonly version: number
  readonly how: 'removed' | 'replaced'
  /** Milliseconds since 1970. */
  readonly removedMs: number
  /** Undefined for a folder. */
  readonly sizeBytes: number | undefined
}

/** The options of `files.undelete`. */
export interface UndeleteOptions {
  /** Default: the last contents that were removed or replaced, without the empty versions of a write in progress. */
  readonly version?: number | undefined
  /** Another name in the same folder. */
  readonly as?: string | undefined
  /** True: a file that has the name now is replaced, and can be brought back in turn. */
  readonly overwrite?: boolean | undefined
  /** False: a folder also gets back what had been discarded before it. */
  readonly skipDiscarded?: boolean | undefined
}

/** What `files.undelete` has brought back. */
export interface UndeletedFile extends DeletedFile {
  /** The paths in a folder that had been removed before the folder was. Each can be brought back. Unset if there are none. */
  readonly discarded?: readonly string[]
}

/** What `files.purge` has done. */
export interface PurgeReport {
  /** The number of versions, of files and folders, that can no longer be brought back. */
  readonly versions: number
  /** The files among them that nothing else kept. `bytes` adds up their sizes, even if they share contents. */
  readonly deleted: { readonly files: number; readonly bytes: number }
  /** The folders that keep their history, because they may have another name or the caller does not own them. */
  readonly skipped: readonly string[]
}

/** Every method can fail with the errors of the directory, such as `name-unknown`, and with `right-missing`. */
export interface Files {
  /**
   * Stores a file and gives it a path.
   * @throws CardumenError `name-clash` if the row is not as expected, `wrong-kind` if it is not a file, `disk-full`.
   */
  put(path: string, source: FileSource, options?: PutOptions): Promise<FileStat>
  /** Stores a file without a path. It is kept until it is destroyed, or until `link` or `install` gives it a path. */
  create(source: FileSource, options?: CreateFileOptions): Promise<FileStat>
  /** @throws CardumenError `wrong-kind`, `object-unknown`, `content-missing`, `too-large`. */
  read(target: FileTarget, options?: ReadFileOptions): Promise<Uint8Array>
  /** Bytes that are not UTF-8 become U+FFFD. */
  text(target: FileTarget, options?: ReadFileOptions): Promise<string>
  stream(target: FileTarget, options?: ReadFileOptions): AsyncIterable<Uint8Array>
  /** @throws CardumenError `address-unknown`, `timed-out` and the like if the object's server does not answer. */
  stat(target: FileTarget): Promise<Stat>
  /** The most rights that each column gets through a name. Undefined for the root, which has no name. */
  getMasks(path: string): Promise<readonly number[] | undefined>
  /**
   * Limits each column's rights to these masks. The owners and the caller's own column keep their rights.
   * @throws CardumenError `name-clash` if the row changes meanwhile.
   */
  narrow(path: string, masksMax: readonly number[]): Promise<void>
  /** Lists a folder, by default the root. */
  list(target: FileTarget, options: ListFilesOptions & { readonly stat: true }): AsyncIterable<Stat>
  list(target?: FileTarget, options?: ListFilesOptions): AsyncIterable<FileEntry>
  /**
   * Yields everything below a folder, each folder before its contents. A folder with several names is entered once,
   * and one whose capability is no longer valid is not entered.
   * @throws CardumenError at the end, if an entry was `unreachable`.
   */
  walk(
    target?: FileTarget,
    options?: Pick<ListFilesOptions, 'signal'>,
  ): AsyncIterable<Stat & { readonly /** From the folder that is walked, without a leading `/`. */ path: string }>
  /** With `parents`, a folder that exists is not an error, and keeps its mode. @throws CardumenError `name-exists`. */
  mkdir(
    path: string,
    options?: Pick<LinkOptions, 'parents'> & CopyMasksOptions & Pick<FolderStat, 'mode'>,
  ): Promise<void>
  /** Sets the nine permission bits of a folder. A file gets another mode through `copy`. @throws CardumenError `wrong-kind`. */
  setFolderMode(path: string, mode: number): Promise<void>
  /** Removes a name, and a folder with its last name. @throws CardumenError `name-clash`, `directory-not-empty`. */
  remove(
    path: string,
    options?: { readonly expected?: number | undefined; readonly recursive?: boolean | undefined },
  ): Promise<void>
  /**
   * Atomic. Only a file can be overwritten, by a file; the name then gives only the rights that both names gave.
   * A hard link that moves to another folder first becomes a file of its own.
   * @throws CardumenError `name-exists`, `wrong-kind`.
   */
  move(source: string, target: string, options?: { readonly overwrite?: boolean | undefined }): Promise<void>
  /** Makes a new file with the same contents, which are not stored again. `masksMax` defaults to those of a source path. */
  copy(source: FileTarget, target: string, options?: CopyFileOptions): Promise<FileStat>
  /** Gives a file a path, or one more. */
  link(path: string, capability: Capability, options?: LinkOptions): Promise<FileStat>
  /** Changes up to 32 rows, all or none. Resolves to their version. @throws CardumenError `name-clash`. */
  install(changes: readonly FileChange[]): Promise<number>
  /** Copies are added and removed in the background. */
  setCopies(target: FileTarget, copies: number): Promise<void>
  /** Sets the time of a file under all its names, in milliseconds since 1970. Other members see it within a second. */
  setModified(target: FileTarget, modifiedMs: number): Promise<void>
  /** Postpones the collection of a temporary or removed file that nothing in the system names. It does not change `modifiedMs`. */
  touch(target: FileTarget): Promise<void>
  /** Yields the deleted files and folders at and below a path, in folders where the caller has the column `owner`. */
  deleted(path?: string, options?: Pick<ListFilesOptions, 'signal'>): AsyncIterable<DeletedFile>
  /**
   * Brings back a deleted file or folder during its grace period, with the masks that it had.
   * @throws CardumenError `name-unknown`, `name-exists`, `wrong-kind`, `access-refused`.
   */
  undelete(path: string, options?: UndeleteOptions): Promise<UndeletedFile>
  /**
   * Deletes the removed and replaced versions at and below a path for good, and frees their space. Present files stay.
   * @throws CardumenError `name-unknown`, `access-refused`, `cancelled`.
   */
  purge(path: string, options?: Pick<ListFilesOptions, 'signal'>): Promise<PurgeReport>
  /**
   * Has collection purge the oldest versions at and below a folder while they take more than this, which may be
   * `Infinity`. That replaces the default bound on the history of each name, until you pass `default`.
   * @throws CardumenError `not-a-directory`, `access-refused`.
   */
  setHistory(path: string, historyBytesMax: number | 'default'): Promise<void>
  /** Without a target, the version starts empty. */
  edit(target?: FileTarget): Promise<FileEdit>
  /**
   * Opens a file to read or change parts of it, with the semantics, transfer and cache of your choice.
   * @throws CardumenError `option-invalid` if the options cannot keep their promise, `wrong-kind`, `timed-out`.
   */
  open(path: string, options?: OpenFileOptions): Promise<FileHandle>
  /**
   * Reads and changes up to 32 files, serialisably and all or nothing. `work` runs again if one of them changes meanwhile.
   * @throws what `work` throws; CardumenError `try-again`, `too-large`, `cancelled`.
   */
  transaction<Result>(
    work: (files: FileTransaction) => Promise<Result> | Result,
    options?: FileTransactionOptions,
  ): Promise<Result>
  /** The files below a directory, with only the rights of its capability. */
  at(directory: Capability | { readonly capability: Capability }): Files
  /**
   * The same files, for code that needs no SHA-256. Normally a partly changed file is read in full to compute its
   * SHA-256, the first time that is reported. Here its `digest` is a shorter text, which no file with other bytes has.
   */
  withoutHashing(): Files
}

/** The methods on which the others are built. */
export type BasicFiles = Omit<Files, 'at' | 'withoutHashing' | 'open' | 'transaction'>
