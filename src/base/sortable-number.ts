/** Times and counts in keys of the engine, as texts that sort like the numbers. They are stored, so the form is fixed. */

export const sortableDigits = 16

/** Rounds up, and stays within 0 and the largest safe integer. */
export function sortableNumber(value: number): string {
  return String(Math.min(Number.MAX_SAFE_INTEGER, Math.max(0, Math.ceil(value)))).padStart(sortableDigits, '0')
}
