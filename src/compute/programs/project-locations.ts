/**
 * What a submitter's local paths mean on another host.
 *
 * A path means itself, with two exceptions. In a Node project it means the same place in the host's copy of that project,
 * which is recognised by its name. And the submitter's own home means their home on the host. No other folder ever takes
 * the place of the submitter's, since a relative path would then reach other files.
 */
import type { Project, ProjectKind } from '../../platform/project.ts'

/** The paths of a program relative to its submitter's project or home. It is stored with a detached program. */
export interface ProjectLocations {
  readonly file?: string | undefined
  readonly workingFolder?: string | undefined
  /** Older rows have neither this nor `isHome`, and were accepted for any host's project. */
  readonly project?: { readonly name: string; readonly folder: string } | undefined
  /** Whether the working folder is the submitter's home. */
  readonly isHome?: boolean | undefined
  /** Only in older rows: the kind of the submitter's project, if the working folder was named. */
  readonly namedIn?: ProjectKind | undefined
}

/** What is unset stays as the submitter has given it. */
export interface LocationsOnHost {
  readonly file?: string | undefined
  readonly workingFolder?: string | undefined
  readonly isInHome?: boolean
  /** Why this host lacks the folder, although it may have its path. */
  readonly obstacle?: string
}

/** Undefined if the paths mean themselves on every host. */
export function locationsOf(
  project: Project | undefined,
  file: string | undefined,
  workingFolder: string | undefined,
): ProjectLocations | undefined {
  // A process that starts in `/` takes that for its project, but /bin/sh is not a file of a project.
  if (project?.host === undefined || project.folder === '/') return undefined
  const { folder } = project
  const place = workingFolder && project.locationOf(workingFolder)
  const isHome = place === './' && project.isHome
  const name = project.nameAt(folder)
  if (name === undefined) return isHome ? { isHome } : undefined
  return { file: file && project.locationOf(file), workingFolder: place, project: { name, folder }, isHome }
}

/** @param own - the project in which this host was started. */
export function locationsOnHost(places: ProjectLocations | undefined, own: Project | undefined): LocationsOnHost {
  if (places === undefined || own === undefined) return {}
  const { file, workingFolder, project, isHome } = places
  const inOwn = { file: file && own.pathOf(file), workingFolder: workingFolder && own.pathOf(workingFolder) }
  if (project !== undefined && own.nameAt(own.folder) === project.name) return inOwn
  if (isHome === true) return { isInHome: true }
  if (project === undefined) {
    if (places.namedIn !== undefined && places.namedIn !== 'package') return {}
    return workingFolder === './' && own.isHome ? { isInHome: true } : inOwn
  }
  if (workingFolder === undefined || own.nameAt(project.folder) === project.name) return {}
  return { obstacle: `it was not started in the project "${project.name}", and does not have it in ${project.folder}` }
}
