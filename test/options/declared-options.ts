/** Asks the compiler for every number and every object of options that a program can pass to the package. */
import assert from 'node:assert/strict'
import { readFileSync, writeFileSync } from 'node:fs'
import { join } from 'node:path'
import {
  API,
  type Checker,
  SignatureKind,
  type Symbol as Declared,
  SymbolFlags,
  type Type,
  TypeFlags,
} from 'typescript/sync'

const root = join(import.meta.dirname, '../..')
const containers = /^(Readonly)?Array$|^Promise(Like)?$|^(Async)?(Iterable|Generator|IterableIterator)$/
const nestingMax = 3

/** Paths by function, such as `'System.queue': ['1.rate.perMs', …]`. A path begins with the position of its parameter. */
export type Paths = Map<string, Set<string>>

export interface Declarations {
  /** The numeric parameters and options. */
  readonly numbers: Paths
  /** One option of each object that has an optional field. */
  readonly names: Paths
  /** The functions that return a promise. */
  readonly promising: Set<string>
}

/** @param folder - an empty folder for the compiler's project. */
export function declaredOptions(folder: string): Declarations {
  const manifest = JSON.parse(readFileSync(join(root, 'package.json'), 'utf8')) as {
    readonly exports: Record<string, { readonly default: string }>
  }
  const entries = Object.values(manifest.exports).map((entry) => JSON.stringify(join(root, entry.default)))
  const source = entries.map((entry) => `import ${entry}\n`).join('')
  const probe = join(folder, 'probe.mts')
  const config = join(folder, 'tsconfig.json')
  const compilerOptions = {
    module: 'nodenext',
    strict: true,
    types: ['node'],
    typeRoots: [join(root, 'node_modules/@types')],
  }
  writeFileSync(probe, source)
  writeFileSync(config, JSON.stringify({ compilerOptions, files: [probe] }))
  const api = new API({ cwd: folder })
  try {
    const { checker } =
      api.createSnapshot({ openProjects: [config] }).getConfiguredProject(config) ?? assert.fail('no project')
    const walk = new Walk(checker)
    for (const entry of entries)
      walk.addModule(checker.getSymbolAtPosition(probe, source.indexOf(entry) + 1) ?? assert.fail(entry))
    return walk.finish()
  } finally {
    api.close()
  }
}

/** Visits what a program can hold: exports, their results, and the arguments of its callbacks. */
class Walk {
  readonly #checker: Checker
  readonly #held: { readonly name: string; readonly type: Type }[] = []
  readonly #seen = new Set<unknown>()
  readonly #found: Declarations = { numbers: new Map(), names: new Map(), promising: new Set() }

  constructor(checker: Checker) {
    this.#checker = checker
  }

  addModule(module: Declared): void {
    for (const exported of this.#checker.getExportsOfModule(module)) {
      const symbol = exported.flags & SymbolFlags.Alias ? this.#checker.getAliasedSymbol(exported) : exported
      if (symbol.flags & SymbolFlags.Value) this.#hold(exported.name, this.#checker.getTypeOfSymbol(symbol))
      if (!(symbol.flags & SymbolFlags.Type)) continue
      const type = this.#checker.getDeclaredTypeOfSymbol(symbol)
      // The methods of clients and jobs are mapped from a program's own types, so only their options have a name.
      if (exported.name.endsWith('Options')) this.#give(`type ${exported.name}`, '0', type, 0)
      else this.#hold(exported.name, type)
    }
  }

  finish(): Declarations {
    for (const { name, type } of this.#held) {
      for (const member of this.#membersOf(type))
        if (this.#isNew(placeOf(member))) this.#hold(`${name}.${member.name}`, this.#checker.getTypeOfSymbol(member))
      this.#visitSignatures(name, type, SignatureKind.Call)
      this.#visitSignatures(`new ${name}`, type, SignatureKind.Construct)
    }
    return this.#found
  }

  #visitSignatures(name: string, type: Type, kind: SignatureKind): void {
    for (const signature of this.#checker.getSignaturesOfType(type, kind)) {
      for (const [index, parameter] of signature.getParameters().entries()) {
        this.#give(name, String(index), this.#checker.getTypeOfSymbol(parameter), 0)
      }
      const result = this.#checker.getReturnTypeOfSignature(signature)
      if (result?.getSymbol()?.name === 'Promise') this.#found.promising.add(name)
      this.#hold(`${name}()`, result)
    }
  }

  #hold(name: string, whole: Type | undefined): void {
    for (const type of this.#partsOf(whole)) {
      if (!type.isObjectType() || !this.#isNew(type.id)) continue
      const symbol = type.getSymbol()
      const isNamed = symbol !== undefined && symbol.flags & (SymbolFlags.Class | SymbolFlags.Interface)
      if (isNamed && !isOurs(symbol)) continue
      if (!name.endsWith('()()()')) this.#held.push({ name: isNamed ? symbol.name : name, type })
    }
  }

  #give(name: string, path: string, whole: Type | undefined, depth: number): void {
    for (const type of this.#partsOf(whole)) {
      if (type.flags & TypeFlags.Number) this.#found.numbers.getOrInsert(name, new Set()).add(path)
      if (!type.isObjectType() || depth === nestingMax || (type.getSymbol()?.flags ?? 0) & SymbolFlags.Class) continue
      for (const callback of this.#checker.getSignaturesOfType(type, SignatureKind.Call))
        for (const parameter of callback.getParameters())
          this.#hold(`${name}(${parameter.name})`, this.#checker.getTypeOfSymbol(parameter))
      const members = this.#membersOf(type)
      const options = members.filter(({ flags }) => flags & SymbolFlags.Optional).map((option) => option.name)
      // The longest name is still recognisable when it is misspelt.
      const [longest] = options.toSorted().toSorted((left, right) => right.length - left.length)
      if (longest !== undefined) this.#found.names.getOrInsert(name, new Set()).add(`${path}.${longest}`)
      for (const member of members)
        this.#give(name, `${path}.${member.name}`, this.#checker.getTypeOfSymbol(member), depth + 1)
    }
  }

  #partsOf(type: Type | undefined): Type[] {
    if (type === undefined) return []
    if (type.isUnionType() || type.isIntersectionType()) return type.getTypes().flatMap((part) => this.#partsOf(part))
    if (!type.isTypeReference() || !containers.test(type.getSymbol()?.name ?? '')) return [type]
    const [item] = this.#checker.getTypeArguments(type)
    // A union may contain itself, as JSON does.
    return item?.isUnionType() ? [...item.getTypes()] : this.#partsOf(item)
  }

  #membersOf(type: Type): Declared[] {
    return this.#checker
      .getPropertiesOfType(type)
      .filter((member) => !placeOf(member).includes('/foreign-names.ts:'))
      .filter((member) => isOurs(member) && !/^(__|#|prototype$)/.test(member.name))
      .filter((member) => !this.#checker.getJsDocTagsOfSymbol(member).some(({ name }) => name === 'internal'))
  }

  #isNew(key: unknown): boolean {
    return this.#seen.size < this.#seen.add(key).size
  }
}

function isOurs({ declarations }: Declared): boolean {
  return declarations.some(({ path }) => !path.includes('/node_modules/') && path.includes('/src/'))
}

function placeOf({ declarations }: Declared): string {
  return declarations.map(({ path, index }) => `${path}:${index}`).join()
}
