/** Where the warnings of a member and its lines about failed runs go: to the program's logger, or else to stderr. */
import { invalidOption } from '../../../base/cardumen-error.ts'
import { withoutSecrets } from '../../../base/redaction.ts'
import { safeText, visibleLines } from '../../../base/safe-text.ts'
import { outsideRequests } from '../../../os/async-scope.ts'

/** A logger such as that of pino, winston or NestJS, or `console`. */
export interface Logger {
  warn(message: string): unknown
  error(message: string): unknown
  /** Gets the fields of a line. Loggers agree on this method, but not on the order of a message and its fields. */
  child?(fields: Record<string, string>): Pick<Logger, 'warn' | 'error'>
}

type Fields = Readonly<Record<string, string>>
export type MemberLog = Readonly<Record<'warn' | 'error', (text: string, fields?: Fields) => void>>

const standard: Logger = {
  warn: (text) => process.emitWarning(text, { type: 'CardumenWarning' }),
  // Not a warning, since those can be switched off.
  error: (text) => console.error(`cardumen: ${text}`),
}

/** A line that the logger fails to take goes to stderr. @throws CardumenError `option-invalid`. */
export function logOf(logger: Logger = standard): MemberLog {
  if (typeof logger?.warn !== 'function' || typeof logger.error !== 'function')
    throw invalidOption('logger', 'not valid', 'an object with the methods warn and error, such as pino() or console')
  const write = async (level: keyof MemberLog, text: string, fields: Fields | undefined): Promise<void> => {
    try {
      const safe =
        fields &&
        Object.fromEntries(
          Object.entries(fields).map(([name, value]) => [
            name,
            name === 'stack' ? safeLogText(value) : safeText(value),
          ]),
        )
      await ((safe && logger.child?.(safe)) ?? logger)[level](text)
    } catch {
      if (logger !== standard) standard[level](text)
    }
  }
  // In the context of a run, the line would be copied into that run's log.
  return {
    warn: (text, fields) => void outsideRequests(() => write('warn', safeLogText(text), fields)),
    error: (text, fields) => void outsideRequests(() => write('error', safeLogText(text), fields)),
  }
}

function safeLogText(text: string): string {
  return visibleLines(withoutSecrets(text))
}
