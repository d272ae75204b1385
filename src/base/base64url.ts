/**
 * Bytes as text for command lines, environment variables and URLs (RFC 4648, section 5), without padding.
 *
 * Each byte sequence has exactly one valid text, so two texts are equal only if their bytes are.
 */
const spelling = { alphabet: 'base64url', omitPadding: true } as const

export function toBase64Url(bytes: Uint8Array): string {
  return bytes.toBase64(spelling)
}

/** Undefined if `toBase64Url` could not have produced the text. */
export function fromBase64Url(text: string): Uint8Array | undefined {
  try {
    const bytes = Uint8Array.fromBase64(text, spelling)
    // The built-in also accepts spaces, padding, and stray bits in the last character.
    return toBase64Url(bytes) === text ? bytes : undefined
  } catch {
    return undefined
  }
}
