/**
 * The folder in which a host keeps values that are too large for the engine. All members of the host share it.
 *
 * Files are read and written whole. Every method can fail with the CardumenErrors `disk-full` and `disk-failed`.
 */
export interface ContentFiles {
  /** Whether a file was ever written here. */
  isUsed(): boolean
  /** SHA-256 in hexadecimal, computed off the member's thread. */
  digestOf(bytes: Uint8Array): Promise<string>
  /** Includes unfinished writes, whose names are the intended name, a dot and more. */
  list(): Promise<readonly string[]>
  has(name: string): Promise<boolean>
  /** Undefined if the file does not exist. */
  read(name: string): Promise<Uint8Array | undefined>
  /** Creates or replaces a file. Atomic, and durable once it resolves. */
  write(name: string, bytes: Uint8Array): Promise<void>
  /** Atomic, but a crash of the machine may undo it. Does nothing if `source` does not exist. */
  rename(source: string, target: string): Promise<void>
  /** Does nothing if the file does not exist. */
  remove(name: string): Promise<void>
}

const setAsideEnding = '.old'

export function isDigest(value: unknown): value is string {
  return typeof value === 'string' && /^[0-9a-f]{64}$/.test(value)
}

/** Undefined for a file that Cardumen did not write. */
export function digestInName(name: string): string | undefined {
  return name.split('.', 1).find(isDigest)
}

/** The name that a file has while a collector decides whether to remove it. */
export function setAsideName(digest: string, unique: string): string {
  return `${digest}.${unique}${setAsideEnding}`
}

export function isSetAside(name: string): boolean {
  return name.endsWith(setAsideEnding)
}

/** Undefined if the file is missing or damaged. */
export async function readVerified(files: ContentFiles, name: string): Promise<Uint8Array | undefined> {
  const bytes = await files.read(name)
  return bytes !== undefined && (await files.digestOf(bytes)) === digestInName(name) ? bytes : undefined
}

/** Like `readVerified`, but also finds a file that is set aside: its collector may have been stopped or killed. */
export async function readContent(files: ContentFiles, digest: string): Promise<Uint8Array | undefined> {
  let bytes = await readVerified(files, digest)
  if (bytes !== undefined) return bytes
  const setAside = (await files.list()).filter((name) => name.startsWith(digest) && isSetAside(name))
  // The collector may put it back meanwhile.
  for (const name of [...setAside, digest]) bytes ??= await readVerified(files, name)
  return bytes
}
