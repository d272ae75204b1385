/** Finds what an editor on Windows has put into a script, and a shell or the kernel will stumble over. */
import { basename } from 'node:path'

/**
 * @param head - the beginning of the file, as Latin-1.
 * @param reader - who reads it: the kernel if it is the executable, a shell if it is that shell's script.
 */
export function scriptTextFaults(path: string, head: string, reader: 'kernel' | 'shell' | undefined): string[] {
  const isUtf16 = /^(?:\xFF\xFE|\xFE\xFF)/.test(head)
  if (!isUtf16 && head.includes('\0')) return []
  const hasMark = head.startsWith('\xEF\xBB\xBF')
  const interpreter = /^(?:\xEF\xBB\xBF)?#!(.*)/.exec(head)?.[1]
  const isForShell =
    reader === 'shell' ||
    (interpreter === undefined ? reader === 'kernel' || /\.(?:ba)?sh$/.test(basename(path)) : /sh\b/.test(interpreter))
  if (!isForShell && reader !== 'kernel') return []
  if (isUtf16) return [`The script ${path} is in UTF-16, which a shell does not accept. Convert it, as with dos2unix.`]
  // Other interpreters accept either line end, but the kernel takes the carriage return for a part of their name.
  const lines = isForShell ? head : (/^[^\n]*\n?/.exec(head)?.[0] ?? '')
  const hasReturns = lines.includes('\r\n') || (lines.includes('\r') && !lines.includes('\n'))
  return [
    ...(hasMark ? ['begins with a byte order mark, which spoils its first line'] : []),
    ...(hasReturns
      ? [`has ${lines.includes('\n') ? 'Windows' : 'CR'} line endings, which a shell does not accept`]
      : []),
  ].map(
    (fault) =>
      `The script ${path} ${fault}. Convert it, as with ${lines.includes('\n') || !hasReturns ? 'dos2unix' : 'mac2unix'}.`,
  )
}
