/** The name of a member that was given none: its service, command or program, and a random part. */
import { randomBytes } from 'node:crypto'
import process from 'node:process'
import type { Engine } from '../../../platform/engine.ts'

const stemCharactersMax = 32
/** These say nothing about a program, so the folder above them names it. */
const plainNames = /^(?:main|index|src|dist|build|lib|bin|out|\.bin|node_modules)$/

/** @param copy - set in a copy of a kept service. */
export async function drawMemberName(engine: Engine, copy: string | undefined, command?: string): Promise<string> {
  const path = copy && (await (await import('../../../compute/keeper/inspect.ts')).pathOfCopy(engine, copy))
  return `${stemOf(path ?? command ?? process.argv[1] ?? '')}-${randomBytes(4).toString('hex')}`
}

export function stemOf(path: string): string {
  const names = path.replace(/\.[cm]?[jt]sx?$/, '').split(/[/\\]/)
  const stem = (names.findLast((name) => !plainNames.test(name)) ?? '')
    .normalize('NFD')
    .replaceAll(/\p{M}/gu, '')
    .toLowerCase()
    .replaceAll(/[^a-z0-9]+/g, '-')
    .slice(0, stemCharactersMax)
  return stem.replaceAll(/^-|-$/g, '') || 'member'
}
