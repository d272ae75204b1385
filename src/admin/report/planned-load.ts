/** The load and the utilisation that an operator plans for, as typed. The page uses this too. */

export type PlannedLoad =
  { readonly kind: 'factor'; readonly factor: number } | { readonly kind: 'rate'; readonly perSecond: number }

export interface Plan {
  readonly load: PlannedLoad
  /** Above 0 and below 1. */
  readonly utilisation: number
}

export const planDefault: Plan = { load: { kind: 'factor', factor: 1 }, utilisation: 0.7 }

const secondsPer: Readonly<Record<string, number>> = { s: 1, min: 60, m: 60, h: 3_600, d: 86_400 }

/** "2x" is twice the measured load; "50/s", "300/min", "9000/h" and "100000/d" are rates. Undefined for anything else. */
export function parseLoad(text: string): PlannedLoad | undefined {
  const [, digits, unit] = /^(\d{1,9}(?:\.\d{1,6})?)\s*(?:x|\/(s|min|m|h|d))$/.exec(text.trim()) ?? []
  const value = Number(digits)
  if (!(value > 0)) return undefined
  return unit === undefined
    ? { kind: 'factor', factor: value }
    : { kind: 'rate', perSecond: value / (secondsPer[unit] ?? 1) }
}

/** "70%", "70" and "0.7" all give 0.7. Undefined outside of 1 % to 99 %. */
export function parseUtilisation(text: string): number | undefined {
  const [, digits, percent] = /^(\d+(?:\.\d+)?)\s*(%)?$/.exec(text.trim()) ?? []
  const value = Number(digits)
  const share = percent === undefined && value <= 1 ? value : value / 100
  return share >= 0.01 && share <= 0.99 ? share : undefined
}

/** Rounds down, and keeps digits of what is missing: 0.999987 is 99.9987. So only no outage at all gives 100. */
export function percentAvailable(share: number): number {
  const scale = 10 ** Math.min(6, Math.max(1, Math.ceil(-Math.log10(1 - share))))
  return share >= 1 ? 100 : Math.min(Math.floor(share * 100 * scale + 1e-6), 100 * scale - 1) / scale
}
