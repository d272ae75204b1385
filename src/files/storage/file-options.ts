/** Checks the options of the methods of `Files` before any work begins, and works out the ranges that they ask for. */
import { CardumenError, invalidOption } from '../../base/cardumen-error.ts'
import { checkCount, checkOptionNames, checkWait, isDenseList } from '../../base/option-checks.ts'
import { Capability } from '../../kernel/capabilities/capability.ts'
import { isDigest } from '../../platform/content-files.ts'
import { durabilities } from '../../core/contents/interface.ts'
import { objectIn } from '../../core/naming/file-objects.ts'
import {
  type CopyMasksOptions,
  type CreateFileOptions,
  copiesMax,
  type ExpectedVersion,
  type LinkOptions,
  type ReadFileOptions,
  readBytesMax,
} from './interface.ts'

export const linkNames = ['expected', 'parents']
export const createNames = [
  'copies',
  'durability',
  'sha256',
  'modifiedMs',
  'upload',
  'temporary',
  'onProgress',
  'signal',
  'isExecutable',
  'isSymbolicLink',
  'mode',
  'lineage',
]

export interface Range {
  readonly offset: number
  readonly sizeBytes: number
}

export function checkCreate(options: CreateFileOptions): void {
  const { copies, durability, sha256, modifiedMs, upload, onProgress } = options
  const check = (name: string, value: unknown, isValid: boolean, expected: string): void => {
    if (value !== undefined && !isValid) throw invalidOption(name, value, expected)
  }
  checkWait(options)
  const { mode, lineage } = options
  if (mode !== undefined) checkMode(mode)
  check(
    'lineage',
    lineage,
    typeof lineage === 'string' && lineage.length <= 1_024,
    'a text of at most 1,024 characters',
  )
  if (copies !== undefined) checkCopies(copies)
  check('durability', durability, durabilities.includes(durability ?? 'synced'), durabilities.join(' or '))
  check('sha256', sha256, typeof sha256 === 'string' && isDigest(sha256.toLowerCase()), '64 hexadecimal digits')
  check('modifiedMs', modifiedMs, Number.isFinite(modifiedMs), 'milliseconds since 1970')
  check('upload', upload, typeof upload === 'string' && upload !== '', 'a text that is not empty')
  check('onProgress', onProgress, typeof onProgress === 'function', 'a function')
  for (const name of ['isExecutable', 'isSymbolicLink', 'temporary'] as const)
    check(name, options[name], typeof options[name] === 'boolean', 'true or false')
}

export function checkMode(mode: number): void {
  checkCount('mode', mode, 0, 0o777)
}

export function checkCopies(copies: number): void {
  checkCount('copies', copies, 1, copiesMax)
}

export function checkExpected({ expected }: LinkOptions): void {
  if (expected !== undefined && expected !== 'absent') expectationOf(expected)
}

export function checkMasksMax({ masksMax }: CopyMasksOptions): void {
  if (masksMax !== undefined && !(isDenseList(masksMax) && masksMax.every((mask) => mask === mask >>> 0)))
    throw invalidOption('masksMax', masksMax, 'a list of masks, as getMasks returns it')
}

/** Converts the option `expected` to the directory's options. @throws CardumenError `option-invalid`. */
export function expectationOf(given: Exclude<ExpectedVersion, 'absent'>): {
  readonly expected: number
  readonly expectedObject?: number
} {
  const { version, capability } = typeof given === 'object' ? { ...given } : { version: given, capability: undefined }
  checkCount('expected', version)
  if (typeof given === 'number') return { expected: version }
  if (capability instanceof Capability) return { expected: version, expectedObject: objectIn(capability) }
  throw invalidOption('The capability of expected', typeof capability, 'a Capability')
}

export function checkRead(options: ReadFileOptions): void {
  checkOptionNames('A read', options, ['offset', 'sizeBytes', 'signal'])
  checkWait(options)
  if (options.offset !== undefined) checkCount('offset', options.offset)
  if (options.sizeBytes !== undefined) checkCount('sizeBytes', options.sizeBytes)
  checkNotCancelled(options)
}

export function checkNotCancelled({ signal }: Pick<ReadFileOptions, 'signal'>): void {
  if (signal?.aborted === true)
    throw new CardumenError('cancelled', 'The use of the file was cancelled.', { cause: signal.reason })
}

/** The part of the range that lies within the file. */
export function rangeOf(fileBytes: number, { offset = 0, sizeBytes = Infinity }: ReadFileOptions): Range {
  return { offset: Math.min(offset, fileBytes), sizeBytes: Math.max(0, Math.min(sizeBytes, fileBytes - offset)) }
}

/** @throws CardumenError `too-large`; `output-refused` if the pieces do not have that size. */
export async function collected(pieces: AsyncIterable<Uint8Array>, sizeBytes: number): Promise<Uint8Array> {
  if (sizeBytes > readBytesMax)
    throw new CardumenError('too-large', `A read returns at most ${readBytesMax} bytes, not ${sizeBytes}; use stream.`)
  const whole = new Uint8Array(sizeBytes)
  let at = 0
  for await (const piece of pieces) {
    at += piece.length
    if (at > sizeBytes) break
    whole.set(piece, at - piece.length)
  }
  if (at === sizeBytes) return whole
  throw new CardumenError('output-refused', 'The size of the file changed while it was read.')
}
