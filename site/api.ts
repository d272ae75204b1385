/**
 * Writes the API reference as pages of the manual, one for each task, from the declarations that the package publishes.
 *
 * Examples are statements of the manual's programs, so the tests compile each of them. Like scripts/declarations.ts,
 * this relies on the one layout in which the compiler writes declarations.
 */
import { readFileSync } from 'node:fs'
import { join, posix } from 'node:path'
import { type Declaration, exportsByName, mentionedBy, publishedFiles } from '../scripts/declarations.ts'
import { withoutComments } from '../scripts/source-files.ts'
import { root } from '../scripts/tools.ts'
import { apiIndex, type Task, tasks } from './api-tasks.ts'
import { codeBlocks, pageAnchors, passagesOf } from './markdown.ts'
import type { Page } from './pages.ts'

/** An export, a member or one overload of either. */
interface Signature {
  readonly name: string
  readonly comment: string
  readonly code: string
}

/** What gets a heading: an export or a method. */
interface Item {
  readonly heading: string
  readonly task: Task
  readonly declaration: Declaration
  readonly entryPoints: readonly string[]
  readonly signatures: readonly Signature[]
  readonly properties: readonly Signature[]
  readonly methods: readonly Item[]
  readonly kind: 'value' | 'type' | 'member'
}

interface Program {
  readonly route: string
  readonly title: string
  readonly anchor: string
  readonly file: string
  readonly code: string
}

const exampleLinesMax = 16
const lineLengthMax = 96

/**
 * The sources must have been compiled.
 * @throws Error if an export belongs to no task.
 */
export function apiPages(manual: readonly Page[]): readonly Page[] {
  const { exports } = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8')) as {
    exports: Record<string, { default: string }>
  }
  const entries = Object.entries(exports).map(([key, file]) => ({
    from: `cardumen${key.slice(1)}`,
    path: posix.normalize(file.default),
  }))
  const texts = publishedFiles(entries.map(({ path }) => path))
  const exported = entries.flatMap(({ from, path }) =>
    [...exportsByName(path, texts)].map(([name, declaration]) => ({ from, name, declaration })),
  )
  const items = [...Map.groupBy(exported, ({ name, declaration }) => `${declaration.path} ${name}`).values()]
    .flatMap((same) =>
      same.slice(0, 1).flatMap(({ name, declaration }) =>
        itemsOf(
          name,
          declaration,
          same.map(({ from }) => from),
        ),
      ),
    )
    .toSorted((a, b) => rankOf(a) - rankOf(b))
  const itemsIn = (task: Task): readonly Item[] => items.filter((item) => item.task === task)

  const links = new Map<Item, string>()
  for (const task of tasks) {
    const nextAnchor = pageAnchors()
    for (const item of itemsIn(task).flatMap((each) => [each, ...each.methods]))
      links.set(item, `[\`${item.heading}\`](${pathTo(task.route)}#${nextAnchor(item.heading)})`)
  }
  const keyOf = ({ path, name }: Declaration): string => `${path} ${name}`
  const typeLinks = new Map(
    items.filter(({ kind }) => kind !== 'member').map((item) => [keyOf(item.declaration), links.get(item)]),
  )
  const programs = manual.filter(({ route, isForUsers }) => isForUsers && !route.endsWith('.es.md')).flatMap(programsOf)

  const sectionOf = (item: Item, level: string): readonly string[] => {
    const { declaration, signatures, properties, kind } = item
    const text = [...signatures, ...properties].map(({ code }) => code).join('\n')
    const types = mentionedBy({ ...declaration, text }, texts)
      .map(keyOf)
      .filter((key) => key !== keyOf(declaration))
      .flatMap((key) => typeLinks.get(key) ?? [])
    const moved =
      kind === 'value' ? items.filter((other) => other.kind === 'member' && other.declaration === declaration) : []
    return [
      `${level} \`${item.heading}\``,
      ...signatures.flatMap(({ code, comment }) => [blockOf(code), comment]),
      tableOf(properties),
      [
        listOf('Import from', kind === 'member' ? [] : item.entryPoints.map((from) => `\`${from}\``)),
        listOf('Types:', types),
        listOf(
          'On other pages:',
          moved.flatMap((other) => links.get(other) ?? []),
        ),
      ]
        .join(' ')
        .trim(),
      exampleOf(item, programs),
      ...item.methods.flatMap((method) => sectionOf(method, '###')),
    ]
  }
  const index = [...Map.groupBy(tasks, ({ group }) => group)].flatMap(([group, list]) => [
    `## ${group}`,
    [
      '| task | begin with |',
      '|---|---|',
      ...list.map((task) => {
        const values = itemsIn(task)
          .filter(({ kind }) => kind !== 'type')
          .slice(0, 6)
        return `| [${task.title}](${pathTo(task.route)}) | ${values.map((item) => links.get(item)).join(', ')} |`
      }),
    ].join('\n'),
  ])
  return [
    pageOf(apiIndex, [
      '# API reference',
      'Every export of the package, ordered by task. To find one by its name, use the search.',
      ...index,
    ]),
    ...tasks.map((task) =>
      pageOf(task.route, [
        `# API: ${task.title}`,
        ...openingOf(task, programs),
        ...itemsIn(task).flatMap((item) => sectionOf(item, '##')),
      ]),
    ),
  ]
}

/** Returns the export, and those of its members that other tasks take. */
function itemsOf(name: string, declaration: Declaration, entryPoints: readonly string[]): readonly Item[] {
  const named = (heading: string): Task | undefined =>
    entryPoints.includes('cardumen') ? tasks.find(({ names }) => names?.test(heading)) : undefined
  const task = named(name) ?? taskOfFile(declaration)
  const members: Signature[] = []
  const signatures = signaturesIn(declaration.text).map((signature) => {
    const code = signature.code
      .replace(/^(?:export )?(?:declare )?/, '')
      .replace(new RegExp(`\\b${declaration.name}\\b`), name)
    const [, head, body] = /^((?:interface|(?:abstract )?class|type|const) .*) \{\n((?: .*\n)*)\}$/.exec(code) ?? []
    if (head === undefined || body === undefined || (/^(?:type|const)/.test(head) && !/^\w+ \w+(?::| =)$/.test(head)))
      return { ...signature, code }
    members.push(
      ...signaturesIn(body.replace(/^ {4}/gm, '')).filter(
        (member) => !/^(?:#|private |protected |static \[)/.test(member.code),
      ),
    )
    return { ...signature, code: /[:=]$/.test(head) ? `${head} { … }` : head }
  })
  // Programs know these two types by the names of their values.
  const owner = entryPoints.includes('cardumen') && ['System', 'Step'].includes(name) ? name.toLowerCase() : name
  const headingOf = (member: Signature): string =>
    member.name === 'constructor'
      ? `new ${name}`
      : member.name === ''
        ? `${owner}()`
        : `${owner}.${member.name}`.replace('.[', '[')
  const isMethod = (member: Signature): boolean =>
    /^(?:static |abstract )?(?:\w*|\[[\w.]+\])\??[<(]/.test(member.code) ||
    member.code.includes('/**') ||
    (name === 'System' && named(headingOf(member)) !== undefined)
  const shared = { declaration, entryPoints, properties: [], methods: [] }
  const methods = [...Map.groupBy(members.filter(isMethod), headingOf)].map(
    ([heading, overloads]): Item => ({
      ...shared,
      heading,
      task: named(heading) ?? task,
      signatures: overloads,
      kind: 'member',
    }),
  )
  return [
    {
      ...shared,
      heading: name,
      task,
      signatures,
      properties: members.filter((member) => !isMethod(member)),
      methods: methods.filter((method) => method.task === task),
      kind: signatures.every(({ code }) => /^(?:interface|type) /.test(code)) ? 'type' : 'value',
    },
    ...methods.filter((method) => method.task !== task),
  ]
}

function taskOfFile({ path, name }: Declaration): Task {
  const [best] = tasks
    .flatMap((task) =>
      task.paths.filter((prefix) => path.startsWith(`src/${prefix}`)).map(({ length }) => ({ task, length })),
    )
    .toSorted((a, b) => b.length - a.length)
  if (best === undefined) throw new Error(`The export ${name} belongs to no task: add ${path} to site/api-tasks.ts.`)
  return best.task
}

/** What a program calls comes first, then the objects that it gets back, then errors, options and other types. */
function rankOf({ heading, kind, methods }: Item): number {
  if (/^(?:join$|define)/.test(heading)) return 0
  if (kind !== 'type') return heading.endsWith('Error') ? 3 : 1
  return methods.length > 0 ? 2 : heading.endsWith('Options') ? 4 : 5
}

/** Divides declarations that begin in the first column. */
function signaturesIn(text: string): readonly Signature[] {
  return (
    [...text.matchAll(/^(?:\/\*\*([^]*?)\*\/\n)?([^\s/].*(?:\n[ })\]>].*)*)/gm)]
      .map(([, comment = '', code = '']) => ({
        name: /^(?:(?:static|abstract|readonly|get|set) )*(\[.*?\]|[\w'-]*)/.exec(code)?.[1] ?? '',
        comment: proseOf(comment),
        code: code
          .replace(/;$/, '')
          .replace(/import\([^)]*\)\./g, '')
          .replace(/(\?: .*) \| undefined(?=;?$)/gm, '$1'),
      }))
      // Such an overload exists only to give a better error for a wrong program.
      .filter(
        ({ code, comment }) =>
          !(/Unstorable|UseInstead|WithMisplacedOptions/.test(code) && comment.includes('**Deprecated**')),
      )
  )
}

function proseOf(comment: string): string {
  return comment
    .replace(/^ *\* ?/gm, '')
    .replace(/\{@link ([^}]+)\}/g, '`$1`')
    .replace(/(?:^|\s)@param (\w+)(?: -)?/g, '\n\n`$1`:')
    .replace(/(?:^|\s)@(\w)(\w+)/g, (_, first: string, rest: string) => `\n\n**${first.toUpperCase()}${rest}**`)
    .replace(/(`+)[^]*?\1|</g, (match) => (match === '<' ? '&lt;' : match))
    .replace(
      /`docs\/([\w/-]+)\.md`/g,
      (_, page: string) => `[the manual](../../${page.replace(/README$/, 'index')}.md)`,
    )
    .trim()
}

function tableOf(properties: readonly Signature[]): string {
  if (properties.length === 0) return ''
  const columns = properties.some(({ comment }) => comment !== '') ? 3 : 2
  const rows = properties.map(({ code, comment }) => {
    const plain = withoutComments(code)
      .replace(/^(static )?get (\w+)\(\)/, '$1$2')
      .replace(/\breadonly (?=[\w'[\]-]+\??(?::| =))/g, '')
    const [, name = plain, written = 'unknown'] = /^(\[.*?\]\??|.*?)(?::| =) ([^]*)$/.exec(plain) ?? []
    const type = (name.endsWith('?') ? written.replace(/ \| undefined$/, '') : written).replace(/;(?=\s*\})/g, '')
    return [`\`${name}\``, type.includes('`') ? `\`\` ${type} \`\`` : `\`${type}\``, comment]
  })
  return [['property', 'type', 'meaning'], ['---', '---', '---'], ...rows]
    .map(
      (cells) =>
        `| ${cells
          .slice(0, columns)
          .map((cell) => cell.replace(/\s+/g, ' ').replaceAll('|', '\\|'))
          .join(' | ')} |`,
    )
    .join('\n')
}

function programsOf({ route, text }: Page): readonly Program[] {
  const passages = passagesOf(text)
  return passages.flatMap(({ anchor, text: passage }) =>
    [...passage.matchAll(codeBlocks)]
      .filter(([, , info = '']) => /^ts\b/.test(info))
      .map(([, , info = '', code = '']) => ({
        route,
        title: passages[0]?.heading ?? '',
        anchor,
        file: /\S+\.ts\b/.exec(info)?.[0] ?? '',
        code,
      })),
  )
}

/** The first program of the task's guide that uses the package. */
function openingOf({ guide }: Task, programs: readonly Program[]): readonly string[] {
  const own = programs.filter(({ route, code }) => route === guide && code.includes("from 'cardumen"))
  const first = own.slice(0, 3).find(({ file }) => file === '') ?? own[0]
  if (first === undefined) return [`See also [the manual](${pathTo(guide)}).`]
  return [`The guide ${sourceOf(first)} explains this program.`, `\`\`\`ts ${first.file}\n${first.code}\`\`\``]
}

/**
 * The first short statement that uses the item. A method counts only on a variable that is named after its type, as
 * `queue` is after `Queue` and `run` after `RunHandle`.
 */
function exampleOf({ heading, kind, task, entryPoints }: Item, programs: readonly Program[]): string {
  const [, owner, member] = /^(\w+)(?:\.(\w+))?$/.exec(heading) ?? []
  if (kind === 'type' || owner === undefined) return ''
  const variable = owner.replace(/^(?:System|Remote)(?=.)|Handle$/, '').toLowerCase()
  const use = member === undefined ? `(?<![\\w.'/-])${owner}[(<.,)]` : `\\b(?:${owner}|${variable})\\.${member}\\b`
  const statement = new RegExp(`^( *)(?![ /*})\\]]|import )(?:(?!//).)*${use}.*(?:\\n\\1[ })\\]].*)*`, 'gm')
  const imported = new RegExp(
    `import \\{${member === undefined ? `[^}]*\\b${owner}\\b` : ''}[^}]*\\} from '(?:${entryPoints.join('|')})'`,
  )
  const distanceOf = ({ route }: Program): number =>
    route === task.guide ? 0 : posix.dirname(route) === posix.dirname(task.guide) ? 1 : 2
  for (const program of programs
    .filter(({ code }) => imported.test(code))
    .toSorted((a, b) => distanceOf(a) - distanceOf(b)))
    for (const [text, indent = ''] of program.code.matchAll(statement)) {
      const lines = text.split('\n').map((line) => line.slice(indent.length))
      const isWhole = text.split(/[({[]/).length === text.split(/[)}\]]/).length
      if (isWhole && lines.length <= exampleLinesMax)
        return `Example, from ${sourceOf(program)}:\n\n\`\`\`ts\n${lines.join('\n')}\n\`\`\``
    }
  return ''
}

function sourceOf({ title, route, anchor }: Program): string {
  return `[${title}](${pathTo(route)}#${anchor})`
}

function blockOf(signature: string): string {
  const code = signature.replace(/;$/gm, '').replace(/^(?: {4})+/gm, (indent) => indent.slice(indent.length / 2))
  return `\`\`\`ts signature\n${code.length > lineLengthMax ? withParameterLines(code) : code}\n\`\`\``
}

/** Puts each parameter of a function on a line of its own. */
function withParameterLines(code: string): string {
  if (/^(?:type|const|interface|class) /.test(code)) return code
  let depth = 0
  let part: 'name' | 'parameters' | 'result' = 'name'
  return code.replace(/\/\*[^]*?\*\/|=>|\(\)|, |[\n()[\]{}<>]/g, (token) => {
    if (/^[([{<]$/.test(token)) depth++
    if (/^[)\]}>]$/.test(token)) depth--
    if (part === 'name' && token === '(' && depth === 1) {
      part = 'parameters'
      return '(\n  '
    }
    if (part !== 'parameters') return token
    if (depth > 0) return token === ', ' && depth === 1 ? ',\n  ' : token.replaceAll('\n', '\n  ')
    part = 'result'
    return '\n)'
  })
}

function listOf(label: string, parts: readonly string[]): string {
  return parts.length === 0 ? '' : `${label} ${[...new Set(parts)].join(', ')}.`
}

function pathTo(route: string): string {
  return `./${posix.relative(posix.dirname(apiIndex), route)}`
}

function pageOf(route: string, parts: readonly string[]): Page {
  return { route, text: `${parts.filter((part) => part !== '').join('\n\n')}\n`, isForUsers: true }
}
