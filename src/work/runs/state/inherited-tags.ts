/**
 * Passes the tags of a run on to the child runs that it starts. Tags are labels by which users list, cancel or erase
 * runs, so a tag such as a customer's id has to reach the children too. The inherited tags come first in the child's
 * `tags`, and `inheritedTagCount` says how many they are.
 *
 * A chain of children may be endless, and each run in it may add tags. So a child inherits a limited number: those of
 * its first and of its nearest ancestors.
 */
import type { RunRow, RunSpec } from './rows.ts'

export const inheritedTagsMax = 50

type Tagged = Pick<RunSpec, 'tags' | 'inheritedTagCount'>

/** The tags for the run's children. Older rows have those of their ancestors only in `lineage`. */
export function tagsBelow(row: RunRow): readonly string[] {
  const all = allTagsOf(row)
  const half = inheritedTagsMax / 2
  return all.length <= inheritedTagsMax ? all : [...all.slice(0, half), ...all.slice(-half)]
}

/** The run's tags, with those that a child in an older row has not inherited. */
export function allTagsOf({ tags = [], lineage, inheritedTagCount }: RunRow): readonly string[] {
  if (inheritedTagCount !== undefined || lineage?.tags === undefined) return tags
  return [...new Set([...lineage.tags.map(([tag]) => tag), ...tags])]
}

/** The fields of a run with both kinds of tags. */
export function tagsOf(inherited: readonly string[], own: readonly string[] | undefined): Tagged {
  if (inherited.length === 0) return { tags: own }
  return { tags: [...new Set([...inherited, ...(own ?? [])])], inheritedTagCount: inherited.length }
}

export function inheritedTagsOf({ tags = [], inheritedTagCount = 0 }: Tagged): readonly string[] {
  return tags.slice(0, inheritedTagCount)
}

/** Whether the run is a child that has the tag from its parent. */
export function inheritsTag(row: RunRow, tag: string | undefined): boolean {
  return tag !== undefined && row.parent !== undefined && inheritedTagsOf(row).includes(tag)
}

export function ownTagsOf({ tags, inheritedTagCount }: Tagged): readonly string[] | undefined {
  if (tags === undefined || inheritedTagCount === undefined) return tags
  return tags.length > inheritedTagCount ? tags.slice(inheritedTagCount) : undefined
}
