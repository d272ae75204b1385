/** Where a program has called `join`, and whether a dev server may evaluate that code again in this process. */
import { attempt } from '../../../base/thrown.ts'

/** What a loader adds to a URL to get past Node's cache: a query, or the time in the name of Vite's copy of its config. */
const versionInUrl = /(?<=^file:.*)(?:\?.*|\.timestamp-[\w-]+\.mjs)$/

export interface JoinSite {
  /** The same for all versions of a module. */
  readonly file: string
  readonly position: string
  /** Undefined for a module that is evaluated only once. */
  readonly version: string | undefined
  /** Whether this version may itself be evaluated again, as when a module that it imports is edited. */
  readonly isRepeated: boolean
}

/** Call it before `join` first awaits. Undefined if the runtime does not tell. */
export function joinSite(join: () => unknown): JoinSite | undefined {
  return attempt(() => {
    const frame = callerOf(join)
    const name = frame?.getScriptNameOrSourceURL()
    if (frame === undefined || !name) return undefined
    const position = `${frame.getLineNumber()}:${frame.getColumnNumber()}`
    const file = name.replace(versionInUrl, '')
    const isNext = process.env['NEXT_RUNTIME'] !== undefined
    const isRepeated = process.env['NODE_ENV'] === 'development' && (isNext || frame.isEval())
    if (!isRepeated) return { file, position, version: file === name ? undefined : name, isRepeated }
    // Next.js copies a module into several chunks, whose names say nothing about it.
    return { file: isNext ? 'Next.js' : file, position, version: frame.getScriptHash(), isRepeated }
  })
}

function callerOf(callee: () => unknown): NodeJS.CallSite | undefined {
  // oxlint-disable-next-line typescript/unbound-method -- it is only put back
  const { prepareStackTrace, stackTraceLimit } = Error
  const holder: { stack?: NodeJS.CallSite[] } = {}
  try {
    Error.prepareStackTrace = (_, frames) => frames
    Error.stackTraceLimit = 1
    Error.captureStackTrace(holder, callee)
    return holder.stack?.[0]
  } finally {
    Object.assign(Error, { prepareStackTrace, stackTraceLimit })
  }
}
