/**
 * Keeps a schedule from overriding a default parameter. A schedule appends the argument `{ plannedAtMs }` to each call.
 * For a function such as `report(days = 7)`, that object would become `days`. This file reads the function's source
 * text to detect the case, and then leaves the argument out.
 */

const depthChanges: Readonly<Record<string, number>> = { '(': 1, '[': 1, '{': 1, ')': -1, ']': -1, '}': -1 }
/** A string, a comment, a bracket, a comma, or the "=" of a default. */
const token = /(["'`])(?:\\.|(?!\1)[^\\])*\1|\/\*[^]*?\*\/|\/\/.*|[()[\]{},]|(?<![=!<>])=(?![=>])/g

export function isPlannedTime(value: unknown): boolean {
  return typeof value === 'object' && value !== null && 'plannedAtMs' in value && Object.keys(value).length === 1
}

/** For a function without schemas. It leaves the time out if that would defeat a default of a function that never reads it. */
export function withoutUnwantedTime(target: object, args: unknown[]): unknown[] {
  if (!isPlannedTime(args.at(-1))) return args
  const text = String(target)
  return !text.includes('plannedAtMs') && hasDefaultAt(text, args.length - 1) ? args.slice(0, -1) : args
}

/**
 * Whether the parameter at this index has a default value, judging by the brackets and commas of the function's text.
 */
function hasDefaultAt(functionText: string, index: number): boolean {
  // An arrow function with one plain parameter needs no parentheses.
  if (/^(?:async\s+)?[\w$]+\s*=>/.test(functionText)) return false
  let [depth, parameter] = [0, 0]
  for (const [found] of functionText.slice(functionText.indexOf('(')).matchAll(token)) {
    depth += depthChanges[found] ?? 0
    if (depth === 0) return false
    if (depth === 1 && found === ',') parameter++
    if (depth === 1 && found === '=' && parameter === index) return true
  }
  return false
}
