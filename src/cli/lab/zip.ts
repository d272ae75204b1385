/**
 * Reads a zip in memory. Nothing is extracted, and an entry is inflated only on demand, up to its declared size.
 *
 * Node's `zlib.ZipEntry` is missing before 26.8, and prints a warning that it is experimental. It also reads the names that
 * Windows writes as code page 437, which has no "Á".
 */
import { isUtf8 } from 'node:buffer'
import { crc32, inflateRawSync } from 'node:zlib'

export interface ZipEntry {
  /** As stored, so it may lead anywhere. */
  readonly name: string
  readonly sizeBytes: number
  readonly isLink: boolean
  /** @throws if it is damaged, encrypted, or compressed by another method than deflate. */
  readonly read: () => Buffer
}

/** Windows writes names in the code page of DOS. These are the bytes from 0x80 of page 850, for western Europe. */
const dosLetters =
  'ÇüéâäàåçêëèïîìÄÅÉæÆôöòûùÿÖÜø£Ø×ƒáíóúñÑªº¿®¬½¼¡«»░▒▓│┤ÁÂÀ©╣║╗╝¢¥┐└┴┬├─┼ãÃ╚╔╩╦╠═╬¤ðÐÊËÈıÍÎÏ┘┌█▄¦Ì▀ÓßÔÒõÕµþÞÚÛÙýÝ'
/** Stands for a number that is in a record of Zip64, which servers that stream write for small files too. */
const inZip64 = 0xff_ff_ff_ff

/** The offsets are those of PKWARE's format. @throws if the bytes are not a zip. */
export function* zipEntries(zip: Buffer): Generator<ZipEntry> {
  const long = (at: number): number => Number(zip.readBigUInt64LE(at))
  const end = zip.lastIndexOf('PK\u0005\u0006')
  const end64 = end >= 20 && zip.readUInt32LE(end - 20) === 0x07_06_4b_50 ? long(end - 12) : undefined
  if (end === -1) throw new Error('The zip has no directory.')
  const count = end64 === undefined ? zip.readUInt16LE(end + 10) : long(end64 + 32)
  let at = end64 === undefined ? zip.readUInt32LE(end + 16) : long(end64 + 48)
  for (let index = 0; index < count; index++) {
    const head = zip.subarray(at, at + 46)
    if (head.readUInt32LE(0) !== 0x02_01_4b_50) throw new Error('The directory of the zip is damaged.')
    const name = zip.subarray(at + 46, at + 46 + head.readUInt16LE(28))
    let extra = at + 46 + name.length
    at = extra + head.readUInt16LE(30) + head.readUInt16LE(32)
    while (extra < at && zip.readUInt16LE(extra) !== 1) extra += 4 + zip.readUInt16LE(extra + 2)
    let longs = 0
    const [sizeBytes = 0, packedBytes = 0, local = 0] = [24, 20, 42]
      .map((offset) => head.readUInt32LE(offset))
      .map((value) => (value === inZip64 ? long(extra + 4 + 8 * longs++) : value))
    const read = (): Buffer => {
      const start = local + 30 + zip.readUInt16LE(local + 26) + zip.readUInt16LE(local + 28)
      const packed = zip.subarray(start, start + packedBytes)
      const bytes = head.readUInt16LE(10) === 0 ? packed : inflateRawSync(packed, { maxOutputLength: sizeBytes + 1 })
      if (bytes.length !== sizeBytes || crc32(bytes) !== head.readUInt32LE(16)) throw new Error('The entry is damaged.')
      return bytes
    }
    yield { name: nameOf(name), sizeBytes, isLink: head.readUInt32LE(38) >>> 28 === 0xa, read }
  }
}

function nameOf(bytes: Buffer): string {
  if (isUtf8(bytes)) return bytes.toString()
  return Array.from(bytes, (byte) => dosLetters[byte - 0x80] ?? String.fromCodePoint(byte)).join('')
}
