/**
 * Checks every import against the table of layers: `node scripts/boundaries.ts [root]` prints each violation and exits with 1.
 *
 * `tsc -b` already refuses upward imports through its project references. This check covers the rules that references cannot express:
 * a protocol does not import another protocol, a server uses only the interface and client of another, packages belong to layers, and
 * examples are written like a user's program. It also checks each tsconfig.json against the same table, and that no two
 * source files have the same name.
 */
import { existsSync, readFileSync } from 'node:fs'
import { basename, dirname, join, parse } from 'node:path'
import process from 'node:process'
import { fileURLToPath } from 'node:url'
import { cycleViolations } from './import-cycles.ts'
import { entryPoints, folderOf, folders, innerLayers, isTest, type Layer, layerOf, layers, products } from './layers.ts'
import { importsOf, type SourceFile, sourceFiles } from './source-files.ts'

/** Returns one sentence per violation under the root, each with its file; empty if there are none. */
export function boundaryViolations(root: string): readonly string[] {
  const files = sourceFiles(root, ['src', 'examples', 'bench'], ['.ts', '.tsx'])
  const sources = files.filter((file) => !isTest(file.path))
  return [
    ...sources.flatMap(violationsIn),
    ...cycleViolations(sources),
    ...sharedNames(sources),
    ...configurationViolations(root, files),
  ]
}

/** The files that every folder of a kind may have. Their folder says what they are about. */
const standardParts: readonly RegExp[] = [
  /^src\/(?:core|coordination|work|files|compute)\/(?!node\/)(?:.+\/)?(?:interface|client|server|inspect|rows|part)\.ts$/,
  /^src\/protocols\/[^/]+\/(?:messages|state|invariants)\.ts$/,
  /^src\/lab\/[^/]+\/(?:subject|problem)\.ts$/,
  // The entry point `cardumen/client`.
  /^src\/client\.ts$/,
]

/** A search for a name must find one file, whatever its extension, or only standard parts. */
function sharedNames(files: readonly SourceFile[]): readonly string[] {
  const paths = files.map(({ path }) => path).filter((path) => path.startsWith('src/'))
  return [...Map.groupBy(paths, (path) => parse(path).name).values()].flatMap((namesakes) =>
    namesakes
      .filter((path) => namesakes.length > 1 && !standardParts.some((part) => part.test(path)))
      .map(
        (path) =>
          `${path}: ${namesakes.find((other) => other !== path)} has the same name: name each for what it holds`,
      ),
  )
}

function violationsIn(file: SourceFile): readonly string[] {
  const layer = layerOf(file.path)
  const complaints = importsOf(file).map((target) =>
    layer === undefined ? outsideComplaint(file.path, target) : layerComplaint(layer, file.path, target),
  )
  return complaints.filter((each) => each !== undefined).map((complaint) => `${file.path}: ${complaint}`)
}

function layerComplaint(layer: Layer, path: string, target: string): string | undefined {
  const other = layerOf(target)
  if (other === undefined) return packageComplaint(layer, target)
  if (other.name !== layer.name && !layer.mayImport.includes(other.name))
    return `${layer.name} may not import ${other.name} (${target})`
  return (
    orderComplaint(path, target) ??
    innerComplaint(path, target) ??
    neighbourComplaint(layer, path, target) ??
    serviceComplaint(path, target)
  )
}

/** Each folder inside these must have its own place in the order. */
const fullyListed = ['core', 'coordination', 'work', 'files', 'system', 'cli']

function orderComplaint(path: string, target: string): string | undefined {
  const [own, other] = [folderOf(path), folderOf(target)]
  if (fullyListed.includes(own ?? '') && path.split('/').length > 3) return 'its folder is missing in scripts/layers.ts'
  const rankOf = (folder: string | undefined): number =>
    folder === undefined ? folders.length : folders.indexOf(folder)
  return rankOf(other) > rankOf(own) ? `${own} may not import ${other ?? 'an entry point'} (${target})` : undefined
}

function innerComplaint(path: string, target: string): string | undefined {
  const [folder, order] = Object.entries(innerLayers).find(([each]) => path.startsWith(each)) ?? []
  if (folder === undefined || order === undefined || !target.startsWith(folder)) return undefined
  const parent = basename(folder)
  const [own = '', other = ''] = [path, target].map((file) => file.slice(folder.length).split('/')[0])
  const unknown = [own, other].find((name) => !order.includes(name))
  if (unknown !== undefined) return `${parent}/${unknown} is missing in innerLayers (scripts/layers.ts)`
  if (order.indexOf(other) <= order.indexOf(own)) return undefined
  return `${parent}/${own} may not import ${parent}/${other} (${target})`
}

function packageComplaint(layer: Layer, target: string): string | undefined {
  if (/^(?:src|examples|bench|test|scripts)\//.test(target) || target.startsWith('../'))
    return `nothing in src may import ${target}`
  if (target.startsWith('node:'))
    return layer.isPure ? `a pure layer must not use Node (${target}): use the interfaces of src/platform` : undefined
  if (layer.packages.includes(target)) return undefined
  return `the package ${target} is not in the list for ${layer.name} (scripts/layers.ts)`
}

/** A protocol must not import another, nor an engine. */
function neighbourComplaint(layer: Layer, path: string, target: string): string | undefined {
  if ((layer.name !== 'protocols' && layer.name !== 'engines') || !layer.files.test(target)) return undefined
  const [own, other] = [subfolderOf(path), subfolderOf(target)]
  if (own === other || other === undefined) return undefined
  return `${layer.name}/${own ?? ''} may not import ${layer.name}/${other} (${target})`
}

/** These connect the services of a member, and export them. */
const connectsServices = /^src\/(?:(?:system\/)?[^/]+|\w+\/part\.ts)$/
/** Any file may import the code that services share, and the files through which a service is used or started. */
const openFiles: readonly RegExp[] = [
  /^src\/(?:core|core\/members|core\/naming|work|system)\/[^/]+$/,
  /^src\/(?:core\/store|work\/model|work\/journal|work\/replay)\//,
  /\/(?:interface|client|inspect|programs\/exec|(?:compute|keeper|network|user-processes|functions)\/server)\.ts$/,
]

/** Only a service knows its keys and rows. */
function serviceComplaint(path: string, target: string): string | undefined {
  if (layerOf(target) !== products || folderOf(path) === folderOf(target)) return undefined
  if (openFiles.some((open) => open.test(target)) || connectsServices.test(path)) return undefined
  return `only interface.ts, client.ts and inspect.ts of a service may be imported (${target})`
}

function subfolderOf(path: string): string | undefined {
  const rest = path.split('/').slice(2)
  return rest.length > 1 ? rest[0] : undefined
}

/** Examples and benches use only what every user has: the entry points. */
function outsideComplaint(path: string, target: string): string | undefined {
  if (!target.startsWith('src/')) return undefined
  if (path.startsWith('examples/')) return `an example must import 'cardumen', as a user would (${target})`
  const isEntryPoint = /^src\/[^/]+\.ts$/.test(target)
  return isEntryPoint ? undefined : `a bench may import only the entry points (${target})`
}

function configurationViolations(root: string, files: readonly SourceFile[]): readonly string[] {
  const existing = layers.filter((layer) => files.some((file) => layer.files.test(file.path)))
  return [...existing, entryPoints].flatMap((layer) => configurationComplaints(root, layer, existing))
}

function configurationComplaints(root: string, layer: Layer, existing: readonly Layer[]): readonly string[] {
  const file = layer.project
  if (!existsSync(join(root, file))) return [`${file}: missing, so the layer ${layer.name} is not compiled`]
  const text = readFileSync(join(root, file), 'utf8')
  const references = [...text.matchAll(/"path":\s*"\.\.?\/(?:tsconfig\.)?([^"]+?)(?:\.json)?"/g)].map(
    ([, name = '']) => name,
  )
  const exists = (name: string): boolean => existing.some((each) => each.name === name)
  const tooMany = references
    .filter((name) => !layer.mayImport.includes(name))
    .map((name) => `${file}: ${layer.name} may not refer to ${name}`)
  const missing = layer.mayImport
    .filter((name) => exists(name) && !references.includes(name))
    .map((name) => `${file}: the reference to ${name} is missing`)
  const base = layer.isPure ? 'tsconfig.pure.json' : 'tsconfig.base.json'
  const wrongBase = text.includes(`/${base}"`) ? [] : [`${file}: must extend ${base}`]
  return [...tooMany, ...missing, ...wrongBase]
}

if (import.meta.main) {
  const root = process.argv[2] ?? dirname(dirname(fileURLToPath(import.meta.url)))
  const violations = boundaryViolations(root)
  for (const violation of violations) console.error(violation)
  process.exitCode = violations.length === 0 ? 0 : 1
}
