/** Writes the file from which a member's programs take its passwords and keys (`src/os/host-login.ts`). */
import { hash } from 'node:crypto'
import { join } from 'node:path'
import process from 'node:process'
import { attempt } from '../../../base/thrown.ts'
import {
  bucketLoginOf,
  bucketVariableName,
  type HostLogin,
  loginFileVariable,
  postgresLoginOf,
  postgresVariableName,
} from '../../../os/host-login.ts'
import type { Engine } from '../../../platform/engine.ts'
import { readPrivateFile, writePrivateFile } from '../../../core/node/local/private-file.ts'
import { engineVariable, programLoginPath, withoutPasswords } from '../../../core/node/local/state-folder.ts'
import { type ScratchFolder, scratchFolder } from '../../../compute/node/working-folders/scratch-folder.ts'
import { keyFileVariable } from '../../../platform/encryption.ts'
import { withoutKey } from '../../../core/node/local/encryption-key.ts'

/** For the key of encrypted values, and for a member whose state folder is read-only. It goes with this process. */
let scratch: ScratchFolder | undefined

/**
 * Resolves to the variables by which a program finds the login.
 * @param postgres - the member's URL, and the variables that stand for its option `password`.
 */
export async function storeProgramLogin(
  stateFolder: string,
  engine: Engine,
  postgres: { readonly url: string; readonly variables: NodeJS.ProcessEnv | undefined } | undefined,
): Promise<Record<string, string>> {
  // This member may itself be a program.
  const own = postgres && postgresLoginOf(postgres.url, process.env)
  const login: HostLogin = {
    postgres: own && {
      publicUrl: withoutPasswords(own.url),
      url: own.url,
      variables: { ...named(own.variables, postgresVariableName), ...postgres?.variables },
    },
    bucketVariables: await bucketVariablesFor(engine),
  }
  if ((login.postgres ?? login.bucketVariables) === undefined) return {}
  return {
    [loginFileVariable]: written(stateFolder, `${JSON.stringify(login)}\n`),
    ...(login.postgres && { [engineVariable]: login.postgres.publicUrl }),
  }
}

/** The file is not in the state folder, so that a copy of that folder lacks the key of its values. */
export function keyVariablesOf(encryptionKey: string): Record<string, string> {
  const path = writtenTo(inScratchFolder(`${hash('sha256', encryptionKey)}.key`), encryptionKey)
  return { ...withoutKey, [keyFileVariable]: path }
}

/** Keys that the system does not use are not stored. */
async function bucketVariablesFor(engine: Engine): Promise<NodeJS.ProcessEnv | undefined> {
  const variables = named(bucketLoginOf(process.env), bucketVariableName)
  if (Object.keys(variables).length === 0) return undefined
  const { hasBuckets } = await import('../../../core/contents/inspect.ts')
  return (await hasBuckets(engine)) ? variables : undefined
}

function named(variables: NodeJS.ProcessEnv, names: RegExp): NodeJS.ProcessEnv {
  return Object.fromEntries(Object.entries(variables).filter(([name]) => names.test(name)))
}

function written(stateFolder: string, text: string): string {
  const inState = attempt(() => writtenTo(programLoginPath(stateFolder), text))
  return inState ?? writtenTo(inScratchFolder(`${hash('sha256', stateFolder)}.json`), text)
}

function writtenTo(path: string, text: string): string {
  if (readPrivateFile(path) !== text) writePrivateFile(path, text)
  return path
}

function inScratchFolder(name: string): string {
  scratch ??= scratchFolder()
  return join(scratch.path, name)
}
