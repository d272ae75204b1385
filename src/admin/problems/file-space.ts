/** Warns before files fill their store, and names the folders that take the most. */
import { statfsSync } from 'node:fs'
import { recoverWith } from '../../base/cardumen-error.ts'
import { attempt } from '../../base/thrown.ts'
import { shellWord } from '../../os/command-word.ts'
import { type FolderSizes, Space, type SpaceFigures, totalBytesOf } from '../../files/storage/client.ts'
import { markedPath } from '../../files/storage/inspect.ts'
import type { System } from '../../system/system.ts'
import { size } from '../units.ts'
import { type Problem, problem } from './system-problem.ts'

const usedShareMax = 0.8
/** On a disk that is fuller than this, files that are too many to count are taken to be the cause. */
const uncountedShareMax = 0.95
const foldersNamedMax = 3
const countingMsMax = 2_000
/** The folders are counted again when the used space has changed by this share of the whole. */
const recountShare = 0.01

export class FileSpaceCheck {
  readonly #system: System
  readonly #space: Space
  #counted: { readonly usedBytes: number; readonly sizes: FolderSizes } | undefined

  constructor(system: System) {
    this.#system = system
    this.#space = new Space(system.internals)
  }

  async problems(): Promise<Problem[]> {
    const declared = await this.#space.declared()
    const figures = declared ?? (await this.#disk())
    if (figures === undefined || figures.usedBytes <= figures.totalBytes * usedShareMax) return []
    const { folders, isCut } = await this.#sizesAt(figures)
    // A disk that other programs have filled is not a problem of the files.
    const filesBytes = folders.reduce((sum, folder) => sum + totalBytesOf(folder), 0)
    const isUrgent = isCut && figures.usedBytes > figures.totalBytes * uncountedShareMax
    if (declared === undefined && filesBytes <= figures.freeBytes && !isUrgent) return []
    const largest = folders.slice(0, foldersNamedMax).map((folder) => {
      return `${markedPath(folder.path)} (${size(totalBytesOf(folder))}, with ${size(folder.historyBytes)} of history)`
    })
    const place = declared === undefined ? `The disk of ${this.#system.stateFolder}` : 'The database'
    const sentences = [`${place} has ${size(figures.freeBytes)} of ${size(figures.totalBytes)} left for files.`]
    if (largest.length > 0)
      sentences.push(`Largest folders${isCut ? ' in a partial count' : ''}: ${largest.join(', ')}.`)
    const purgeable = folders.find(({ historyBytes }) => historyBytes > 0)
    const commands = ['cardumen usage --folders /']
    if (purgeable !== undefined) commands.push(`cardumen undelete --list ${shellWord(purgeable.path)}`)
    return [problem('files-space', { subject: 'files', why: sentences.join(' '), commands })]
  }

  /** Undefined unless files go to this host's disk. */
  async #disk(): Promise<SpaceFigures | undefined> {
    const { contents } = this.#system.internals
    if (!contents.files.isUsed() || (await contents.currentStore()) !== 'disks') return undefined
    const disk = attempt(() => statfsSync(this.#system.stateFolder))
    if (disk === undefined) return undefined
    const { blocks, bavail, bsize } = disk
    return { totalBytes: blocks * bsize, usedBytes: (blocks - bavail) * bsize, freeBytes: bavail * bsize }
  }

  async #sizesAt({ usedBytes, totalBytes }: SpaceFigures): Promise<FolderSizes> {
    if (this.#counted === undefined || Math.abs(usedBytes - this.#counted.usedBytes) > totalBytes * recountShare) {
      const count = async (): Promise<FolderSizes> =>
        (await this.#system.internals.files.store()).historyOf(this.#system.directory).sizes('/', countingMsMax)
      const sizes = await count().catch(recoverWith({ folders: [], isCut: false }, 'access-refused', 'right-missing'))
      this.#counted = { usedBytes, sizes }
    }
    return this.#counted.sizes
  }
}
