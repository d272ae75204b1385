/** `ContentFiles` in the state folder. The folder is created by the first write. */
import { createHash, randomUUID } from 'node:crypto'
import { existsSync } from 'node:fs'
import { mkdir, open, readdir, readFile, rename, rm, stat, writeFile } from 'node:fs/promises'
import { dirname, join } from 'node:path'
import { CardumenError } from '../base/cardumen-error.ts'
import { messageOf } from '../base/thrown.ts'
import type { ContentFiles } from '../platform/content-files.ts'
import { isConfined } from './bundles/sent-code.ts'

export function contentsPath(stateFolder: string): string {
  return join(stateFolder, 'contents')
}

export class ContentFolder implements ContentFiles {
  readonly path: string
  #areParentsSynced = false

  /** Systems in etcd can share a state folder, and must not collect each other's files. */
  constructor(stateFolder: string, systemId: string) {
    this.path = join(contentsPath(stateFolder), createHash('sha256').update(systemId).digest('hex').slice(0, 16))
  }

  isUsed(): boolean {
    return existsSync(this.path)
  }

  async digestOf(bytes: Uint8Array): Promise<string> {
    return Buffer.from(await crypto.subtle.digest('SHA-256', bytes as Uint8Array<ArrayBuffer>)).toString('hex')
  }

  async list(): Promise<readonly string[]> {
    return (await this.#unlessAbsent(readdir(this.path))) ?? []
  }

  async has(name: string): Promise<boolean> {
    return (await this.#unlessAbsent(stat(join(this.path, name)))) !== undefined
  }

  async read(name: string): Promise<Uint8Array | undefined> {
    const bytes = await this.#unlessAbsent(readFile(join(this.path, name)))
    return bytes && new Uint8Array(bytes.buffer, bytes.byteOffset, bytes.length)
  }

  async write(name: string, bytes: Uint8Array): Promise<void> {
    const draft = join(this.path, `${name}.${randomUUID()}.new`)
    try {
      await this.#create()
      await writeFile(draft, bytes, { mode: 0o600, flush: true })
      await rename(draft, join(this.path, name))
      await syncFolder(this.path)
    } catch (cause) {
      await rm(draft, { force: true }).catch(() => undefined)
      throw this.#failure(cause)
    }
  }

  async rename(source: string, target: string): Promise<void> {
    await this.#unlessAbsent(rename(join(this.path, source), join(this.path, target)))
  }

  async remove(name: string): Promise<void> {
    await this.#unlessAbsent(rm(join(this.path, name)))
  }

  /** Another process may have created the folder and died before it synced. */
  async #create(): Promise<void> {
    const created = await mkdir(this.path, { recursive: true, mode: 0o700 })
    // A confined program may not open them.
    if (created === undefined && (this.#areParentsSynced || isConfined())) return
    await syncFolder(dirname(this.path))
    await syncFolder(dirname(dirname(this.path)))
    this.#areParentsSynced = true
  }

  async #unlessAbsent<Result>(operation: Promise<Result>): Promise<Result | undefined> {
    try {
      return await operation
    } catch (cause) {
      if ((cause as NodeJS.ErrnoException).code === 'ENOENT') return undefined
      throw this.#failure(cause)
    }
  }

  #failure(cause: unknown): CardumenError {
    const { code } = cause as NodeJS.ErrnoException
    if (code === 'ENOSPC' || code === 'EDQUOT') {
      const hint = 'Free some space there.'
      return new CardumenError('disk-full', `The disk has no room for a large value in ${this.path}.`, { cause, hint })
    }
    return new CardumenError('disk-failed', `The folder of large values cannot be used: ${messageOf(cause)}`, {
      cause,
      hint: `Check the permissions and the disk of ${this.path}.`,
    })
  }
}

/** Unlike the engine's function of this name, it does not block the thread. Windows cannot open a folder. */
async function syncFolder(path: string): Promise<void> {
  if (process.platform === 'win32') return
  await using folder = await open(path, 'r')
  await folder.sync()
}
