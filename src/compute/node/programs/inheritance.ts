/**
 * Gives a program its submitter's umask, limits, niceness and locale, and says what it would miss on this host.
 *
 * Node can set none of the first three for a child, so a shell does, and then becomes the program. A program that would
 * get the same from its member needs no shell.
 */
import { execFile } from 'node:child_process'
import { availableParallelism, getPriority } from 'node:os'
import { promisify } from 'node:util'
import { type Limit, ownLimits, ownLocale, ownUmask, umaskText, unlimited } from '../../../os/inherited-state.ts'
import type { Inheritance } from '../../../platform/processes.ts'

const toolMsMax = 5_000
const localesKeptMs = 60_000
const fallbackLocale = 'C.UTF-8'
/** Few programs need more open files, and hosts differ widely above this. */
const ampleOpenFiles = 65_536

let listedLocales: { readonly names: Promise<string[] | undefined>; readonly untilMs: number } | undefined

/** A command that takes on the state, as far as this host allows, and executes its remaining arguments. May be empty. */
export function launcherOf({ umask, limits, niceness = 0 }: Inheritance): string[] {
  const steps: string[] = []
  if (umask !== undefined && umask !== (ownUmask() ?? umask)) steps.push(`umask ${umaskText(umask)}`)
  for (const { flag, soft, hard } of limits === undefined ? [] : ownLimits()) {
    const amount = Math.min(limits?.[flag] ?? soft, hard)
    if (amount !== soft) steps.push(`ulimit -S -${flag} ${amount === unlimited ? 'unlimited' : amount}`)
  }
  const increment = niceness === 0 ? 0 : niceness - getPriority()
  if (increment > 0) steps.push(`set -- "$(command -pv nice)" -n ${increment} "$@"`)
  return steps.length === 0 ? [] : ['/bin/sh', '-c', [...steps, 'exec "$@"'].join('; '), 'cardumen']
}

/** The variables that replace this member's locale. The C library takes an empty one for unset, except for TZ. */
export async function localeVariablesOf({ locale }: Inheritance): Promise<Record<string, string>> {
  if (locale === undefined) return {}
  const cleared = Object.keys(ownLocale()).flatMap((name) => (name === 'TZ' ? [] : [[name, ''] as const]))
  const replaced = (await missingLocales(locale)).map(([name]) => [name, fallbackLocale] as const)
  return { ...Object.fromEntries(cleared), ...locale, ...Object.fromEntries(replaced) }
}

/** What this host cannot pass on, where that can harm. Each continues "The program …". */
export async function differencesOf({ limits, processors, locale = {} }: Inheritance): Promise<string[]> {
  const capped = ownLimits().filter((limit) => isTooLow(limit, limit.hard, limits?.[limit.flag] ?? 0))
  const missing = new Set((await missingLocales(locale)).map(([, value]) => value))
  return [
    ...lostAffinity(processors),
    ...capped.map(({ name, flag, hard }) => `gets a lower limit of ${name} than yours (ulimit -${flag} ${hard})`),
    ...missing.values().map((value) => `gets the locale ${fallbackLocale}, because ${value} is not installed there`),
  ]
}

/** It is never passed on, since the numbers of processors mean nothing on another host. */
function lostAffinity(processors: number | undefined): string[] {
  if (processors === undefined || processors >= availableParallelism()) return []
  return ['does not get your processor affinity; call "taskset" in its script']
}

function isTooLow({ flag }: Limit, granted: number, wanted: number): boolean {
  return flag !== 'c' && granted < (flag === 'n' ? Math.min(wanted, ampleOpenFiles) : wanted)
}

/** With such a variable, a program would fall back to ASCII. */
async function missingLocales(locale: Readonly<Record<string, string>>): Promise<[name: string, value: string][]> {
  const wanted = Object.entries(locale).filter(
    ([name, value]) => !['TZ', 'LANGUAGE'].includes(name) && !['C', fallbackLocale].includes(value),
  )
  const installed = wanted.length === 0 ? [] : await installedLocales()
  return wanted.filter(([, value]) => installed?.includes(normalisedLocale(value)) === false)
}

/** Undefined if this host cannot tell. */
function installedLocales(): Promise<string[] | undefined> {
  if (listedLocales === undefined || performance.now() > listedLocales.untilMs) {
    const names = promisify(execFile)('locale', ['-a'], { cwd: '/', timeout: toolMsMax }).then(
      ({ stdout }) => stdout.split('\n').map(normalisedLocale),
      () => undefined,
    )
    listedLocales = { names, untilMs: performance.now() + localesKeptMs }
  }
  return listedLocales.names
}

function normalisedLocale(name: string): string {
  return name.toLowerCase().replaceAll('-', '')
}
