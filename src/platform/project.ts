/**
 * The files of the user's project, as far as members compare them before they run a module for each other.
 *
 * Hosts do not share a disk, and the project may lie in another folder on each. So a module is named by its path in
 * the project, and a version by the contents of its files, never by their paths. The caller's copy is the reference.
 */

/**
 * A Node project has a package.json. Outside one, the folder in which the process was started stands for it: the user's
 * home, or any other.
 */
export const projectKinds = ['package', 'home', 'folder'] as const
export type ProjectKind = (typeof projectKinds)[number]

export interface Project {
  readonly folder: string
  /** Whether `folder` is the home of this process's user. */
  readonly isHome: boolean
  /** The name of this host. Undefined if the system runs on one machine. */
  readonly host: string | undefined
  readonly packages: Packages
  /** The name of the Node project in a folder: that in its package.json, or else the folder's. Undefined if there is none. */
  nameAt(folder: string): string | undefined
  /** A path or URL as a URL relative to the project. Undefined if it lies outside. */
  locationOf(pathOrUrl: string): string | undefined
  pathOf(location: string): string
  urlOf(location: string): string
  /** The version that is on this host's disk now. It is the same object for as long as no file changes. */
  versionOf(module: string): ModuleVersion
}

export const packageScheme = 'package:'

export interface ModuleIdentity {
  /** Its path in the project, or in the package of the program. Undefined for a module of an installed package. */
  readonly location: string | undefined
  /** Such as `package:@shop/flows/src/orders.ts`. Undefined if it is in no package that has a name. */
  readonly name: string | undefined
}

/** Where a module was when it was last used. */
export interface FormerModule {
  readonly url: string
  readonly host: string | undefined
  readonly digest: string
}

/** The project's own package, those of its workspace, and those that are installed. */
export interface Packages {
  identityOf(url: string): ModuleIdentity
  /** The inverse of `ModuleIdentity.name`. Undefined if the package is not here. */
  urlOf(name: string): string | undefined
  /** The one module, among these packages and `imported`, that takes the place of a module in another folder. */
  successorOf(former: FormerModule, imported: readonly string[]): string | undefined
}

/** Whether two URLs differ at most in folders that are named after a release: a number, a date or a commit. */
export function isSamePlace(left: string, right: string): boolean {
  const release = /\/(?:v?\d[\d._TZ:-]*|[\da-f]{7,})(?=\/)/g
  return left.replaceAll(release, '/0') === right.replaceAll(release, '/0')
}

export interface ModuleVersion {
  /** The digests of the module and of all files that it imports by a literal name, in the order of the imports. */
  readonly files: readonly string[]
  /** One digest of all `files`. */
  readonly digest: string
  /**
   * One digest of all files that this process would load, also through aliases. Unlike `digest`, it may depend on the
   * loaders of the process. The two are equal if they cover the same files.
   */
  readonly loadedDigest: string
  /** Also true for an older stored digest, which counts the CRLF line ends of these files. */
  hasDigest(digest: string): boolean
  /** The name of one of `files`, for people. */
  nameOf(index: number): string
  /** This host's copy of a file in `FoundCode.computed`. Undefined if it has none, or the file is not the project's. */
  computedFile(path: string): { readonly name: string; readonly digest: string } | undefined
}

/** The digest of a file that does not exist or cannot be read. */
export const noDigest = 'unreadable'
/** Stands for any version of a file. */
export const anyDigest = '*'

/** What a caller expects of the code that runs its job. */
export interface ExpectedCode {
  /** The caller's host. On every other host, the module is at `place`, if that is given. */
  readonly host?: string | undefined
  readonly place?: string | undefined
  readonly digest: string
  readonly computed?: Readonly<Record<string, string>> | undefined
}

/** What a thread found that its caller did not expect. */
export interface FoundCode {
  /** As in `ModuleVersion`. */
  readonly files?: readonly string[]
  /** The digests of files that were imported by a computed name, by their path from the module's folder. */
  readonly computed?: Readonly<Record<string, string>>
}

/**
 * The terms on which a job runs. They are sent as one text, so that a thread parses them once for many jobs.
 * @param group - names calls that stay with one version even if its files are edited; empty for a single call.
 */
export function termsText(group: string, expected: ExpectedCode | undefined): string {
  return expected === undefined ? group : `${group}\n${JSON.stringify(expected)}`
}

export function parseTerms(text: string): { readonly isGroup: boolean; readonly expected: ExpectedCode | undefined } {
  const [group, json] = text.split('\n')
  return { isGroup: group !== '', expected: json === undefined ? undefined : (JSON.parse(json) as ExpectedCode) }
}
