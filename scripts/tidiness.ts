/**
 * Rules for source files that neither the compiler nor the linter checks: names, a head comment, marks of unfinished work.
 *
 * Each rule returns a sentence for each file that breaks it, so that a test can report the rule and the file.
 */
import { layerOf, isTest } from './layers.ts'
import { type SourceFile, withoutComments } from './source-files.ts'

type Rule = (file: SourceFile) => string | undefined

/** The words are split, so that this file does not match itself. */
const unfinished = new RegExp(
  `\\b(?:${['TO', 'FIX', 'XX', 'HA'].map((start, at) => start + ['DO', 'ME', 'X', 'CK'][at]).join('|')})\\b|simplified for ${'now'}`,
)
const silencers = ['oxlint-dis', 'eslint-dis', 'biome-ig', '@ts-ig', '@ts-noch'].map(
  (start, at) => start + ['able', 'able', 'nore', 'nore', 'eck'][at],
)

/** Words that the source no longer uses, each with its replacement and the files that must keep it. */
const retiredWords: readonly { readonly word: RegExp; readonly use: string; readonly except?: RegExp }[] = [
  { word: /\bfarewells?\b/, use: 'end error' },
  { word: /\bpatien(?:ce|t|tly)\b/, use: 'timeout' },
  { word: /\bwish(?:es|ed)?\b/, use: 'wanted' },
  { word: /\bworksites?\b/, use: 'job server' },
  { word: /\btravelling\b/, use: 'sendable' },
  { word: /\bcarr(?:y|ies|ied|ying) out\b/, use: 'execute' },
  { word: /\b(?:whoever|for ever|anew|lest)\b/, use: 'plain English', except: /\/fixtures\/stories\.ts$/ },
  // A type's name only: "in place" is ordinary English, and faults and stored keys have released names.
  {
    word: /^(?:export )?(?:interface|type|class) (?:\w+ )*places?\b/m,
    use: 'resource, location or position',
    except: /^src\/lab\/real-time\/nets\//,
  },
  // `Tenure` is an export of `cardumen/simulate`.
  { word: /\btenures?\b/, use: 'lease guard', except: /^src\/(?:simulate\.ts|simulator\/checkers\/|scenarios\/)/ },
  // Saved traces hold the protocols' input `parted`.
  {
    word: /\bparted\b/,
    use: 'left',
    except:
      /^src\/(?:protocols|lab|scenarios|simulator\/runs)\/|^src\/(?:kernel\/member|system\/(?:lent-)?system)\.ts$/,
  },
  // Rows and frames of groups have the fields `seat` and `seats`. The examples book and share real seats.
  {
    word: /\bseats?\b/,
    use: 'group member',
    except: /^src\/(?:protocols\/group|coordination\/groups|lab\/transactions|threads\/deadlock\/fixtures)\//,
  },
]

const rules: Readonly<Record<string, Rule>> = {
  'no names without meaning': (file) => {
    // "shared-memory" is a proper name; "shared" alone is not.
    const drawer =
      /(?:^|[/.-])(utils?|helpers?|common|misc|manager|impl)(?=[/.-])/i.exec(file.path) ??
      /(?:^|\/)(shared)(?=[/.])/i.exec(file.path)
    return drawer === null
      ? undefined
      : `"${drawer[1] ?? ''}" says nothing about the contents: name the one thing that it holds`
  },
  'kebab-case names': (file) => {
    const odd = file.path.split('/').find((part) => !/^[a-z0-9]+(?:-[a-z0-9]+)*(?:\.[a-z0-9]+)*$/.test(part))
    return odd === undefined ? undefined : `"${odd}" is not in kebab case`
  },
  'no release numbers': (file) => {
    if (!file.path.startsWith('src/') || file.path === 'src/base/version.ts' || isTest(file.path)) return undefined
    // A number that is a whole string is a key of `levels`, which a fallback needs.
    const release = /(?<![\d.])0\.[1-9]\d*\.\d+(?!\.?\d)/.exec(file.text.replaceAll(/'[\d.]+'/g, ''))?.[0]
    return release && `names the release ${release}: say what is so, such as "Unset in older rows"`
  },
  'no retired words': (file) => {
    if (!file.path.startsWith('src/') || isTest(file.path)) return undefined
    const words = file.text.replace(/([a-z])([A-Z])/g, '$1 $2').toLowerCase()
    for (const { word, use, except } of retiredWords) {
      const found = except?.test(file.path) === true ? undefined : word.exec(words)?.[0]
      if (found !== undefined) return `says "${found}": use ${use} (docs/glossary.md)`
    }
    return undefined
  },
  'a comment at the head': (file) => {
    const head = /^(?:#![^\n]*\n)?\/\*\*([\s\S]*?)\*\//.exec(file.text)?.[1]
    if (/\w/.test(head ?? '')) return undefined
    return 'does not begin with a comment that says what it is, why it has this shape and what it does not do'
  },
  'no unfinished work': (file) => {
    const mark = unfinished.exec(file.text)
    return mark === null ? undefined : `contains "${mark[0]}": finish the work, or write an issue`
  },
  'no clock and no randomness in pure layers': (file) => {
    if (layerOf(file.path)?.isPure !== true || isTest(file.path)) return undefined
    const call = /\b(?:Date\.now|new Date\(\)|Math\.random|performance\.now|process\.hrtime|crypto\.randomUUID)/.exec(
      withoutComments(file.text),
    )
    return call === null
      ? undefined
      : `uses ${call[0]}: use context.now, context.random or an interface of src/platform`
  },
  'no meaning in the tags of a member': (file) => {
    if (!file.path.startsWith('src/') || file.path === 'src/kernel/member-role.ts' || isTest(file.path))
      return undefined
    const read = /\btags(?:\?\.)?\[(?:'\w+'|\w+Tag)\]/.exec(withoutComments(file.text))
    return read === null ? undefined : `reads ${read[0]}, which a program may set: use roleOf or productTagsOf`
  },
  'a silenced tool has a reason': (file) => {
    const silenced = file.text
      .split('\n')
      .find((line) => silencers.some((each) => line.includes(each)) && !/(?: -- |: )\w/.test(line))
    return silenced === undefined ? undefined : `"${silenced.trim()}" gives no reason (write "-- why")`
  },
  'an expected type error only where types are tested': (file) => {
    return file.path.endsWith('.types.test.ts') || !/^\s*\/\/ @ts-expect-error/m.test(file.text)
      ? undefined
      : 'expects a type error, but is not a *.types.test.ts file'
  },
  'no deadline for a whole suite': (file) => {
    const suite = /^ *describe\([^\n]*\{[^\n]*\btimeout\b/m.exec(file.text)
    return suite === null
      ? undefined
      : 'sets a timeout for a whole suite, which a busy machine can exceed: scripts/test.ts sets one for each test'
  },
  'properties have a fixed seed': (file) =>
    file.path !== 'test/support/seeded-properties.ts' && /^import (?!type ).* from 'fast-check'/m.test(file.text)
      ? 'imports fast-check, which draws other inputs in each run: import fc from test/support/seeded-properties.ts'
      : undefined,
  'no internal barrel': (file) => {
    const code = withoutComments(file.text)
      .split('\n')
      .filter((line) => line.trim() !== '')
    // A service's `inspect.ts` lists what tools may use of it.
    const isEntryPoint = layerOf(file.path)?.name === 'entry points' || file.path.endsWith('/inspect.ts')
    const isBarrel =
      code.length > 0 && code.every((line) => /^export (?:type )?(?:\*|\{)|^ {2}[\w, ]+,?$|^\} from /.test(line))
    return isBarrel && !isEntryPoint && !isTest(file.path)
      ? 'only re-exports from other files: import from those directly'
      : undefined
  },
}

export const ruleNames: readonly string[] = Object.keys(rules)

/** Returns the complaints of one rule, each beginning with the path of the file. */
export function complaintsOf(ruleName: string, files: readonly SourceFile[]): readonly string[] {
  const rule = rules[ruleName]
  if (rule === undefined) throw new Error(`there is no rule "${ruleName}"`)
  return files.flatMap((file) => {
    const complaint = rule(file)
    return complaint === undefined ? [] : [`${file.path}: ${complaint}`]
  })
}
