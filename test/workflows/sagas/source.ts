/**
 * Writes a saga as JavaScript. That text is both executed and printed, so a counterexample shows what has run.
 *
 * `seen` holds the results that the code has got. Each body tells the ledger that it builds on them.
 */
import { braces, shown } from '../source.ts'
import type { Body, Edit, Part } from './programs.ts'

/** What each function returns. */
export interface SagaResult {
  readonly seen: readonly string[]
  readonly key?: string
}

export const sleepMs = 1_200

export function sourceOf(program: readonly Part[], edit: Edit = 'none'): string {
  const methods = Object.entries(functionsOf('main', program, 's')).flatMap(([name, lines]) =>
    braces(
      `async ${name}(seen)`,
      edit === 'rewritten' ? ["return await step('other', () => ({ seen }))"] : lines,
      '},',
    ),
  )
  return braces('const work =', methods).join('\n')
}

/** The lines of the function that begins at the part `from`, and of those that it calls or continues as. */
function functionsOf(name: string, parts: readonly Part[], prefix: string, from = 0): Record<string, string[]> {
  const lines: string[] = []
  for (const [index, part] of parts.entries().drop(from)) {
    const partName = `${prefix}${index}`
    lines.push(...linesOf(part, partName))
    if (part.kind === 'continueAs') return { [name]: lines, ...functionsOf(partName, parts, prefix, index + 1) }
  }
  return { [name]: [...lines, 'return { seen, key: step.run.key }'], ...childrenOf(parts, prefix) }
}

function childrenOf(parts: readonly Part[], prefix: string): Record<string, string[]> {
  const entries = parts.flatMap(({ kind, inner = [] }, index) => {
    const name = `${prefix}${index}`
    return Object.entries(kind === 'child' ? functionsOf(name, inner, name) : childrenOf(inner, name))
  })
  return Object.fromEntries(entries)
}

function undoOptionsOf({ hasUndo, hasUndoUnknown, losesAnswer, undoAttempts }: Body): string[] {
  if (hasUndo !== true) return []
  return [
    'undo',
    ...(hasUndoUnknown === true || losesAnswer === true ? ['undoUnknown'] : []),
    ...(undoAttempts === undefined ? [] : [`undoOptions: undo && { attempts: ${undoAttempts} }`]),
  ]
}

function linesOf({ kind, inner = [], timeoutMs, attempts, repeatable, ...body }: Part, name: string): string[] {
  const declaration = repeatable && `repeatable: ${repeatable === 'always' ? 'true' : 'isLaterRelease'}`
  const ofCleanup = declaration === undefined ? '' : `, { ${declaration} }`
  const options = [
    ...(declaration === undefined || inner.length > 0 ? [] : [declaration]),
    ...(timeoutMs === undefined ? [] : [`timeoutMs: ${timeoutMs}`]),
    ...(attempts === undefined ? [] : [`attempts: ${attempts}`]),
    ...undoOptionsOf(body),
  ].join(', ')
  const stepOf = (act: object): string =>
    `step('${name}', (context) => act(context, '${name}', seen, ${shown(act)}), { ${options} })`
  const block = inner.flatMap((part, index) => linesOf(part, `${name}${index}`))
  const tried = (handler: string, ...lines: string[]): string[] => [...braces('try', block), ...braces(handler, lines)]
  const branches = (headOf: (index: number) => string): string[] =>
    inner.flatMap((part, index) =>
      braces(
        `${headOf(index)}(async (seen) =>`,
        [...linesOf(part, `${name}${index}`), 'return seen'],
        '})([...seen]),',
      ),
    )
  const namedBranches = (): string[] => branches((index) => `b${index}: () => `)
  switch (kind) {
    case 'step':
      return [`seen.push(await ${stepOf(body)})`]
    case 'map': {
      const each = `(item, context) => act(context, '${name}.' + item, seen, { ...${shown(body)}, ...(item !== 1 && { fails: undefined }) })`
      return [`seen.push(...await step.map('${name}', [0, 1, 2], ${each}, { concurrency: 2, ${options} }))`]
    }
    case 'sleep':
      return [`await step.sleep('${name}', ${sleepMs})`, `expectSlept('${name}', seen)`]
    case 'message':
      return [`ask('${name}', seen)`, `seen.push(...await step.receive('${name}', keys))`]
    case 'child': {
      const caller = options === '' ? 'step' : `step.with({ ${options.replace('undo', 'undo: undoChild')} })`
      return [`seen.push(...(await ${caller}.call('${name}', work.${name}, [...seen])).seen)`]
    }
    case 'pointOfNoReturn':
      return [`mayKeep('${name}')`, 'await step.pointOfNoReturn()', 'mustKeep(seen)']
    case 'continueAs':
      return [`await step.continueAs(work.${name}, seen)`]
    case 'fetch':
      return [`await Promise.race([fetch().then(() => ${stepOf({})}), step.sleep('limit ${name}', 3600000)])`]
    case 'block':
      return block
    case 'swallow':
      return tried('catch')
    case 'alert':
      return tried('catch (error)', `await ${stepOf({ role: 'alert' })}`, 'throw error')
    case 'cleanup':
      return tried('finally', `await step.cleanup(() => ${stepOf({ role: 'cleanup', durationMs: 300 })}${ofCleanup})`)
    case 'rental':
      return [
        `const ${name} = await ${stepOf({})}`,
        `seen.push(${name})`,
        ...tried('finally', `await step.cleanup(() => step('release ${name}', () => release(${name}))${ofCleanup})`),
      ]
    case 'step.all':
      return braces(`seen.push(...Object.values(await step.all('${name}',`, namedBranches(), '})).flat())')
    case 'step.race':
      return braces(`seen.push(...(await step.race('${name}',`, namedBranches(), '})).value)')
    case 'Promise.all':
      return ['seen.push(...(await Promise.all([', ...branches(() => ''), '])).flat())']
  }
}
