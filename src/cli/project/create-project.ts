/**
 * Writes the project of `cardumen new`. Its programs are those of `examples/starter` or `examples/apps/ai-sdk`, which are compiled and tested like any other example.
 *
 * The remaining files are made here: npm leaves a `.gitignore` out of a package, and a `package.json` would make the starter a package of its own.
 */
import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs'
import { basename, join, resolve } from 'node:path'
import { usageError } from '../../admin/errors.ts'
import { nodeRange } from '../../os/node-version.ts'
import { dependencyOnThisCopy } from './dependency.ts'

type Template = 'workflow' | 'agent'

const sources: Readonly<Record<Template, string>> = import.meta.url.endsWith('.ts')
  ? { workflow: '../../../examples/starter/', agent: '../../../examples/apps/ai-sdk/' }
  : { workflow: '../../starter/', agent: '../../agent-starter/' }
/** A template's own README and compiler options replace those that are made here. */
const copiedFile = /\.(?:tsx?|html|md)$|^tsconfig\.json$/
/** npm's limit. */
const nameLengthMax = 214
/** npm refuses the first two, and the others would hide a dependency. */
const takenNames = new Set(['node_modules', 'favicon.ico', 'cardumen', 'zod'])
/** Refused on every system, since Windows could not check out such a folder. */
const windowsDevice = /^(?:con|prn|aux|nul|com\d|lpt\d)(?:\.|$)/
/** A folder with only these counts as empty. */
const harmless = new Set(['.git', '.DS_Store', 'Thumbs.db'])

const forAssistants = `This project uses Cardumen. Before you write or change a workflow, read \`node_modules/cardumen/docs/guides/coding-assistants.md\`, which has the rules of replay. Test with \`npm test\`.
`

/** Node checks no types, and would take the options in `start(id, { key })` for an argument. So the test begins with the compiler. */
const starterManifest = {
  scripts: { dev: 'node --watch main.ts', start: 'node main.ts', test: 'tsc && node --test' },
  dependencies: { zod: '^4.7.4' },
  devDependencies: { '@types/node': '^26.6.13', typescript: '^7.1.2' },
}

const compilerOptions = {
  target: 'esnext',
  lib: ['esnext'],
  types: ['node'],
  module: 'nodenext',
  strict: true,
  skipLibCheck: true,
  noEmit: true,
  allowImportingTsExtensions: true,
  erasableSyntaxOnly: true,
  verbatimModuleSyntax: true,
}

/**
 * Returns the absolute path of the project. It never replaces a file, and removes what it has written if it fails.
 * @throws CardumenError `option-invalid`.
 */
export function createProject(given: string, template: Template = 'workflow'): string {
  if (given.trim() === '') throw usageError('The name of the folder is empty.', 'Give one: cardumen new my-app')
  const folder = resolve(given)
  const name = basename(folder)
  checkName(name)
  checkEmpty(folder, given)
  const files = filesOf(name, template)
  const created = mkdirSync(folder, { recursive: true })
  const written: string[] = []
  try {
    for (const [file, content] of files) {
      const path = join(folder, file)
      if (!existsSync(path)) written.push(path)
      writeFileSync(path, content, { flag: 'wx' })
    }
  } catch (error) {
    for (const path of created === undefined ? written : [created]) rmSync(path, { recursive: true, force: true })
    throw error
  }
  return folder
}

function checkName(name: string): void {
  const refuse = (reason: string): never => {
    throw usageError(
      `${JSON.stringify(name)} is not a valid name for a project: ${reason}.`,
      'Try: cardumen new my-app',
    )
  }
  if (!/^[a-z\d](?:[a-z\d._-]*[a-z\d])?$/.test(name))
    refuse('use lower-case letters and digits, with "-", "_" or "." between them')
  if (name.length > nameLengthMax) refuse(`it has more than ${nameLengthMax} characters`)
  if (takenNames.has(name)) refuse('npm or a dependency uses that name')
  if (windowsDevice.test(name)) refuse('Windows reserves that name')
}

function checkEmpty(folder: string, given: string): void {
  if (!existsSync(folder)) return
  const hint = 'Choose a new folder. To add Cardumen to a project that you have, install it there.'
  if (!statSync(folder).isDirectory()) throw usageError(`${given} is a file, not a folder.`, hint)
  const entry = readdirSync(folder).find((each) => !harmless.has(each))
  if (entry !== undefined) throw usageError(`The folder ${given} is not empty: it has ${entry}.`, hint)
}

function filesOf(name: string, template: Template): Map<string, string | Uint8Array> {
  const { specifier, tarball } = dependencyOnThisCopy()
  const source = new URL(sources[template], import.meta.url)
  const { scripts, dependencies, devDependencies } =
    template === 'workflow'
      ? starterManifest
      : (JSON.parse(readFileSync(new URL('package.json', source), 'utf8')) as typeof starterManifest)
  const manifest = {
    name,
    private: true,
    type: 'module',
    // A new project keeps its state in SQLite.
    engines: { node: nodeRange },
    scripts,
    dependencies: { cardumen: specifier, ...dependencies },
    devDependencies,
  }
  const files = new Map<string, string | Uint8Array>([
    ['package.json', `${JSON.stringify(manifest, undefined, 2)}\n`],
    ['tsconfig.json', `${JSON.stringify({ compilerOptions }, undefined, 2)}\n`],
    ['.gitignore', 'node_modules/\n.cardumen/\n.env\n'],
    ['README.md', readmeOf(name)],
    ['AGENTS.md', forAssistants],
  ])
  for (const file of readdirSync(source).filter((each) => copiedFile.test(each)))
    files.set(file, readFileSync(new URL(file, source)))
  if (tarball !== undefined) files.set(tarball.name, tarball.bytes)
  return files
}

function readmeOf(name: string): string {
  return `# ${name}

The workflow is in \`orders.ts\`, and its state is in \`.cardumen/\`.

| command | what it does |
|---|---|
| \`npm install\` | installs the packages |
| \`npm test\` | checks the types, and tests the workflow |
| \`npm run dev\` | starts an order, and restarts when you save a file |
| \`node approve.ts\` | approves the order |
| \`npx cardumen console\` | shows the order and its steps in a browser |

The manual begins at \`node_modules/cardumen/docs/README.md\`. Before you deploy, follow \`node_modules/cardumen/docs/guides/operations/go-to-production.md\`.
`
}
