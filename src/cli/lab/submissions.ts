/** Decides whose each file is, and which exercise it solves. A guess, or a file that does not count, gets a remark. */
import { basename, dirname, resolve } from 'node:path'
import type { Exercise, Words } from '../../lab/course/exercise.ts'
import { exerciseOfFile, exercises } from '../../lab/course/exercises.ts'
import { type HandedIn, handedIn, isZip } from './handed-in.ts'

export interface Submission extends HandedIn {
  readonly exercise: Exercise
}

export interface StudentWork {
  readonly name: string
  readonly submissions: readonly Submission[]
  readonly remarks: readonly Words[]
  /** Whether some work may be in a file that was not recognised or opened. */
  readonly isIncomplete: boolean
}

type Found = HandedIn & { readonly exercise: Exercise | undefined }

/** What course platforms put before the name of a file. The groups name the student. */
const moodle = /^(.+?)_assignsubmission_[a-z]+_?/
const blackboard = /^[^_]+_(.+?)_\p{L}+_\d{4}(?:-\d\d){5}_?/u
const canvas = /^(\D[^_]*|\D+?)(?:_late)?_(\d+)_\d{3,}_/i
const platforms = [moodle, blackboard, canvas]

const skippedNamesMax = 5
const likelySolution = /write|repair|break|predict|\.(?:m?[jt]s|txt|rar|7z|t?gz)$/i

/** Each folder or zip in `path` is a student, also one that has handed in nothing. */
export function workIn(path: string, replays: string): StudentWork[] {
  const [top, ...below] = handedIn(path, replays)
  if (top === undefined) return []
  if (top.kind !== 'folder')
    return [workOf(basename(dirname(resolve(path))), [recognised({ ...top, parts: [basename(path)] })])]
  return classOf(stemOfZip(basename(resolve(path))), (isZip(path) ? withoutOnlyFolder(below) : below).map(recognised))
}

function classOf(name: string, all: readonly Found[]): StudentWork[] {
  const files = unwrapped(all)
  const loose = files.filter((file) => ownerOf(file) === undefined && file.kind !== 'folder')
  const others = Map.groupBy(files, ownerOf)
  others.delete(undefined)
  const toRows = areSections([...others.values()]) ? sectionOf : workOf
  const owned = [...others].flatMap(([owner = '', own]) => toRows(owner, own))
  const isClass = owned.some(({ submissions }) => submissions.length > 0)
  if (isOfSeveral(loose)) return [...byLabel(loose), ...owned]
  const own = workOf(name, isClass ? loose.filter((file) => file.exercise ?? isStrayWork(file)) : files)
  return [...(own.submissions.length + own.remarks.length > 0 ? [own] : []), ...(isClass ? owned : [])]
}

/** Folders are sections if at least half of them hold a class, and none holds a solution of its own. */
function areSections(folders: readonly (readonly Found[])[]): boolean {
  const used = folders.filter((files) => files.some(({ exercise }) => exercise !== undefined))
  const insides = used.map(withoutOnlyFolder)
  if (used.length === 0 || insides.some((inner, at) => inner === used[at])) return false
  if (insides.flat().some((file) => file.exercise && (ownerOf(file) ?? labelOf(file)) === undefined)) return false
  return 2 * insides.map(unwrapped).filter(hasSeveralOwners).length >= used.length
}

function sectionOf(section: string, files: readonly Found[]): StudentWork[] {
  const inner = withoutOnlyFolder(files)
  if (inner === files) return [workOf(section, files)]
  return classOf('', inner).map((work) => ({
    ...work,
    name: `${section}/${work.name}`,
    // Two sections may each have an Ana, whose replays must stay apart.
    submissions: work.submissions.map((file) => ({ ...file, parts: [section, ...file.parts] })),
  }))
}

/** Compressing a folder puts that folder around everything. */
function withoutOnlyFolder<File extends HandedIn>(files: readonly File[]): readonly File[] {
  const [first = '', second] = new Set(files.map(({ parts }) => parts[0]))
  const inner = files.filter(({ parts }) => parts.length > 1)
  if (second !== undefined || inner.length === 0 || platformPrefix(first)) return files
  return inner.map((file) => ({ ...file, parts: file.parts.slice(1) }))
}

/** Extracting a zip adds a folder too. An only folder is not a student if several owners in it solve the same exercise. */
function unwrapped(files: readonly Found[]): readonly Found[] {
  const below = withoutOnlyFolder(files)
  if (below === files) return files
  const inner = unwrapped(below)
  return hasSeveralOwners(inner) ? inner : files
}

function hasSeveralOwners(files: readonly Found[]): boolean {
  const ownersOf = (exercise: Exercise): Set<string> =>
    new Set(files.filter((file) => file.exercise === exercise).flatMap((file) => ownerOf(file) ?? labelOf(file) ?? []))
  return exercises.some((exercise) => ownersOf(exercise).size > 1)
}

function platformPrefix(name: string): RegExpExecArray | undefined {
  return platforms.map((pattern) => pattern.exec(name)).find((match) => match !== null)
}

/** A folder that is named after an exercise is not a student. */
function ownerOf({ parts, kind }: HandedIn): string | undefined {
  const [first, second] = exercises.some(({ name }) => name === parts[0]) ? parts.slice(1) : parts
  if (first === undefined) return undefined
  const isInFolder = second !== undefined || kind === 'folder' || kind === 'closed'
  if (isInFolder && !isZip(first)) return moodle.exec(first)?.[1] ?? first
  return platformPrefix(first)?.slice(1).join('_') ?? (isInFolder ? stemOfZip(first) : undefined)
}

function stemOfZip(name: string): string {
  return isZip(name) ? name.slice(0, -4) : name
}

/** Files without a folder must not be added up if they may come from several students. */
function isOfSeveral(loose: readonly Found[]): boolean {
  const solutions = loose.filter(({ exercise }) => exercise !== undefined)
  const labels = new Set(solutions.flatMap((file) => labelOf(file) ?? []))
  return labels.size > 1 || new Set(solutions.map(({ exercise }) => exercise)).size < solutions.length
}

function byLabel(loose: readonly Found[]): StudentWork[] {
  const guess = {
    en: 'The row is named after the file: check whose it is.',
    es: 'La fila lleva el nombre del archivo: comprueba de quién es.',
  }
  return [...Map.groupBy(loose, (file) => labelOf(file) ?? basename(file.path))]
    .map(([name, own]) => workOf(name, own))
    .map((work) => ({ ...work, remarks: [guess, ...work.remarks] }))
}

/** What a name has besides its exercise, such as `Ana Ruiz` in `write-store - Ana Ruiz.ts`. */
function labelOf({ path, exercise }: Found): string | undefined {
  const stem = basename(path).replace(/(?:\.(?:m?[jt]s|txt|jsonl?))+$/i, '')
  if (exercise === undefined || !patternOf(exercise).test(stem)) return undefined
  const label = stem.replace(patternOf(exercise), '').replace(/^[\s_.-]+|[\s_.-]+$/g, '')
  return /\p{L}|\d{4}/u.test(label) ? label : undefined
}

function patternOf({ name }: Exercise): RegExp {
  return new RegExp(name.replaceAll('-', String.raw`[\W_]{0,3}`), 'i')
}

function ownNameOf({ path }: HandedIn): string {
  return basename(path).slice(platformPrefix(basename(path))?.[0].length)
}

/** By its name, else by the heading of its skeleton, else by its folder or the platform's name for the assignment. */
function recognised(file: HandedIn): Found {
  const name = ownNameOf(file)
  // Blackboard adds a receipt, whose name is only the prefix.
  if (name === '.txt') return { ...file, exercise: undefined }
  const fits = (exercise: Exercise): boolean =>
    'levels' in exercise
      ? /\.m?[jt]s$/i.test(name) || /^export /m.test(file.text?.() ?? '')
      : !/\.m?[jt]sx?$/i.test(name)
  const namedIn = (text = ''): Exercise | undefined =>
    exercises.find((each) => patternOf(each).test(text) && fits(each))
  const isText = file.text !== undefined && /^[^.]*$|\.(?:m?[jt]sx?|txt|jsonl?)$/i.test(name)
  const heading = (): string | undefined => /^\s*[/*#][\s/*#]*(\S+)/.exec(file.text?.() ?? '')?.[1]
  const exercise = isText ? (namedIn(name) ?? namedIn(heading()) ?? exerciseOfFile(resolve(file.path))) : undefined
  return { ...file, exercise }
}

function isLikely(file: HandedIn): boolean {
  return file.text === undefined || likelySolution.test(ownNameOf(file))
}

/** A text beside the students' folders is the teacher's, unless it has code, a step or an answer. */
function isStrayWork(file: HandedIn): boolean {
  const text = /\.txt$/i.test(file.path) ? file.text?.() : undefined
  return text === undefined ? isLikely(file) : /\bexport |\bm\d|^[ (]*[a-z] *[=:).]/im.test(text)
}

function workOf(name: string, files: readonly Found[]): StudentWork {
  const submissions = files.filter((file): file is Submission => file.exercise !== undefined)
  const closed = files.filter(({ kind }) => kind === 'closed')
  const skipped = files
    .filter(({ kind, exercise }) => exercise === undefined && kind !== 'folder' && kind !== 'closed')
    .filter((file) => submissions.length === 0 || (isLikely(file) && ownNameOf(file) !== '.txt'))
  const isIncomplete = closed.length > 0 || (submissions.length === 0 && skipped.length > 0)
  return { name, submissions, isIncomplete, remarks: [...remarksOn(submissions, skipped, closed)] }
}

function* remarksOn(
  found: readonly Submission[],
  skipped: readonly Found[],
  closed: readonly Found[],
): Generator<Words> {
  if (closed.length > 0)
    yield {
      en: `Cannot be opened, being damaged, protected or too large: ${namesOf(closed)}.`,
      es: `No se puede abrir, por estar dañado o protegido o ser demasiado grande: ${namesOf(closed)}.`,
    }
  if (skipped.length > 0)
    yield {
      en: `Not graded, as a link or because the name or extension fits no exercise: ${namesOf(skipped)}.`,
      es: `Sin calificar, por ser un enlace o porque el nombre o la extensión no son de un ejercicio: ${namesOf(skipped)}.`,
    }
  for (const [exercise, files] of Map.groupBy(found, (each) => each.exercise)) {
    const misnamed = namesOf(files.filter(({ path }) => exerciseOfFile(resolve(path)) !== exercise))
    if (misnamed !== '')
      yield { en: `Taken as ${exercise.name}: ${misnamed}.`, es: `Se tomó como ${exercise.name}: ${misnamed}.` }
    const paths = namesOf(files, ({ parts }) => parts.join('/'))
    if (files.length > 1)
      yield {
        en: `${files.length} files for ${exercise.name}, and the best counts: ${paths}.`,
        es: `${files.length} archivos para ${exercise.name}, y cuenta el mejor: ${paths}.`,
      }
  }
}

function namesOf(files: readonly HandedIn[], nameOf = ({ path }: HandedIn) => basename(path)): string {
  const names = files.slice(0, skippedNamesMax).map(nameOf)
  return [...names, ...(files.length > skippedNamesMax ? ['…'] : [])].join(', ')
}
