/**
 * Rewrites a student's module as the body of a function that returns its exports. Every line keeps its number.
 *
 * Each call and each turn of a loop reports to a probe, so a count stops an endless loop, at the same place on any computer.
 */
import { type AnyNode, type Identifier, type Literal, parse } from 'acorn'

/** What the rewritten code calls, under the name `probeName`. */
export interface Probe {
  step(line: number): void
  /** Sees each object before one of its properties is assigned. */
  written(target: unknown): unknown
  /** Sees the two sides of a test for equality; the second comes with its line. */
  compared(side: unknown, line?: number): unknown
  typeOf(read: () => string): string
}

export const probeName = '$cardumen'

export interface CountedScript {
  readonly body: string
  /** The module of each imported name. Imports are dropped, so a name that is only a type does no harm. */
  readonly imported: ReadonlyMap<string, string>
}

export function importRefused(from: string): string {
  return `the file imports "${from}", but a solution may only have "import type"`
}

/** The command and the browser strip types with different tools. Both refuse what Node refuses, in these words. */
export const erasureRefused =
  'Node cannot run this TypeScript. Write an object instead of an enum or a namespace, a field instead of a parameter property, and "x as T" instead of "<T>x".'

/** @throws an error with `loc.line`. */
export function countedScript(source: string): CountedScript {
  const imported = new Map<string, string>()
  const exported: string[] = []
  const assigned = new Set<AnyNode>()
  let functionDepth = 0
  const program = parse(source, { ecmaVersion: 'latest', sourceType: 'module', locations: true })
  const body = withChildren(program).replace(/^#!/, '//')
  return { body: `${body}\n;return { ${exported.join()} }`, imported }

  function withChildren(node: AnyNode, change = rewritten): string {
    let [text, at] = ['', node.start]
    for (const child of childrenOf(node)) {
      // A shorthand property has its name twice.
      if (child.start < at) continue
      text += source.slice(at, child.start) + change(child)
      at = child.end
    }
    return text + source.slice(at, node.end)
  }

  function rewritten(node: AnyNode): string {
    if (/^(?:Import|Export)/.test(node.type)) return withoutModuleSyntax(node)
    if (functionDepth === 0 && node.type === 'AwaitExpression') throw refused(node, 'a solution cannot use "await"')
    if (node.type === 'MetaProperty' && node.meta.name === 'import') return 'Object()'
    if (node.type === 'UnaryExpression' && node.operator === 'typeof' && node.argument.type === 'Identifier')
      return `${probeName}.typeOf(() => ${withChildren(node)})`
    if (node.type === 'BinaryExpression' && /^[!=]=/.test(node.operator) && node.right.type !== 'Literal')
      return withChildren(
        node,
        (side) => ` ${probeName}.compared((${rewritten(side)}), ${side === node.right ? node.loc?.start.line : ''})`,
      )
    if (node.type === 'AssignmentExpression') assigned.add(node.left)
    if (node.type === 'MemberExpression' && assigned.has(node) && node.object.type !== 'Super')
      return withChildren(node, (child) =>
        child === node.object ? ` ${probeName}.written((${rewritten(child)}))` : rewritten(child),
      )
    if (!/Function|While|^For/.test(node.type) || !('body' in node)) return withChildren(node)
    const step = `${probeName}.step(${node.loc?.start.line})`
    const outerDepth = functionDepth
    if ('params' in node) functionDepth++
    const text = withChildren(node, (child) => {
      const inner = rewritten(child)
      if (child !== node.body) return inner
      if (child.type === 'BlockStatement') return `{${step};${inner.slice(1)}`
      return 'params' in node ? `(${step}, ${inner})` : `{${step};${inner}}`
    })
    functionDepth = outerDepth
    return text
  }

  function withoutModuleSyntax(node: AnyNode): string {
    const blank = (from: number, to: number): string => source.slice(from, to).replace(/.+/g, '')
    if (node.type === 'ImportDeclaration')
      for (const { local } of node.specifiers) imported.set(local.name, String(node.source.value))
    else if ('source' in node && node.source)
      throw refused(node, importRefused(node.source.type === 'Literal' ? String(node.source.value) : '…'))
    if (node.type === 'ExportNamedDeclaration')
      for (const each of node.specifiers) exported.push(`${nameOf(each.exported)}: ${nameOf(each.local)}`)
    if (!('declaration' in node) || !node.declaration) return `;${blank(node.start, node.end)}`
    const { declaration } = node
    const text = blank(node.start, declaration.start) + rewritten(declaration) + blank(declaration.end, node.end)
    const declared = 'declarations' in declaration ? declaration.declarations : [declaration]
    const names = declared.flatMap((each) => ('id' in each && each.id?.type === 'Identifier' ? [each.id.name] : []))
    if (node.type === 'ExportNamedDeclaration' || names.length > 0) {
      exported.push(...names)
      return `;${text}`
    }
    exported.push(`default: ${probeName}Default`)
    return `;const ${probeName}Default = (${text});`
  }
}

/** Once types are stripped, a type that was imported without `type` is an unused name, which its module does not export. */
export function withoutUnusedImports(source: string): string {
  const { body } = parse(source, { ecmaVersion: 'latest', sourceType: 'module' })
  const namesIn = (node: AnyNode): string[] =>
    node.type === 'Identifier' ? [node.name] : childrenOf(node).flatMap(namesIn)
  const used = new Set(body.filter(({ type }) => type !== 'ImportDeclaration').flatMap(namesIn))
  let text = source
  for (const node of body) {
    if (node.type !== 'ImportDeclaration' || node.specifiers.some(({ local }) => used.has(local.name))) continue
    const statement = source.slice(node.start, node.end)
    if (statement.includes('{'))
      text = `${text.slice(0, node.start)};${statement.slice(1).replace(/./g, ' ')}${text.slice(node.end)}`
  }
  return text
}

/** Adds the word `type` where a list of exports names a type of the file, so that it is stripped too. */
export function withTypeExportsMarked(source: string): string {
  const declared = (pattern: RegExp): Set<string> => new Set(source.match(pattern))
  const types = declared(/(?<=\b(?:type|interface) )\w+/g)
  const values = declared(/(?<=\b(?:const|let|var|function|class) )\w+/g)
  const marked = (whole: string, before: string, name: string): string =>
    types.has(name) && !values.has(name) ? `${before}type ${name}` : whole
  return source.replace(/^export *\{[^{}]*/gm, (list) => list.replace(/([{,]\s*)(\w+)/g, marked))
}

function childrenOf(node: AnyNode): AnyNode[] {
  const children = (Object.values(node) as unknown[]).flat().filter((each): each is AnyNode => 'type' in Object(each))
  return children.sort((left, right) => left.start - right.start || right.end - left.end)
}

function nameOf(name: Identifier | Literal): string {
  return name.type === 'Identifier' ? name.name : JSON.stringify(name.value)
}

function refused({ loc }: AnyNode, why: string): Error {
  return Object.assign(new Error(why), { loc: loc?.start })
}
