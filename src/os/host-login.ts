/**
 * How a program reaches its system without a secret in its variables, which scripts print and store.
 *
 * Its member writes the passwords and keys into a private file, and the program gets only the path. That file also shields
 * the connection from the `PG*` and `AWS_*` variables of the program's submitter, which are meant for other servers.
 */
import { readFileSync } from 'node:fs'
import { attempt } from '../base/thrown.ts'

export const loginFileVariable = 'CARDUMEN_LOGIN_FILE'
export const postgresVariableName: RegExp = /^PG[A-Z_]+$/
export const bucketVariableName: RegExp = /^(?:AWS|CARDUMEN_CONTENTS)_/

export interface HostLogin {
  /** Programs get `publicUrl`, which has no password. */
  readonly postgres?:
    | { readonly publicUrl: string; readonly url: string; readonly variables: NodeJS.ProcessEnv }
    | undefined
  readonly bucketVariables?: NodeJS.ProcessEnv | undefined
}

/** The URL and the variables with which to connect. Any URL but that of the program's host stays as it is. */
export function postgresLoginOf(
  url: string,
  variables: NodeJS.ProcessEnv,
): { readonly url: string; readonly variables: NodeJS.ProcessEnv } {
  const { postgres } = loginOf(variables)
  if (postgres?.publicUrl !== url) return { url, variables }
  return { url: postgres.url, variables: replaced(variables, postgresVariableName, postgres.variables) }
}

/** The variables with which to reach the system's bucket. */
export function bucketLoginOf(variables: NodeJS.ProcessEnv): NodeJS.ProcessEnv {
  const { bucketVariables } = loginOf(variables)
  return bucketVariables === undefined ? variables : replaced(variables, bucketVariableName, bucketVariables)
}

/** Without the file, the server's refusal says what is missing. */
function loginOf({ [loginFileVariable]: path }: NodeJS.ProcessEnv): HostLogin {
  return (path && attempt(() => JSON.parse(readFileSync(path, 'utf8')) as HostLogin)) || {}
}

function replaced(variables: NodeJS.ProcessEnv, names: RegExp, others: NodeJS.ProcessEnv): NodeJS.ProcessEnv {
  return { ...Object.fromEntries(Object.entries(variables).filter(([name]) => !names.test(name))), ...others }
}
