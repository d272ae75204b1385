/** What the processes that a member starts need, besides the URL, to log in to PostgreSQL. */
import { parsePostgresAddress, type PostgresAddress } from '../../../engines/postgres/connection/postgres-address.ts'
import { passwordInFile } from '../../../engines/postgres/connection/password-file.ts'
import { currentToken, type SharedPassword } from '../../../engines/shared-password.ts'

export interface ProgramLogin {
  /** A confined program must be allowed to read them. `~/.pgpass` is not among them, since it may serve other databases. */
  readonly files: readonly string[]
  readonly variables: { readonly PGPASSWORD?: string }
}

/** A program gets a token only if the password file has none: the variable would hide that file, which can be kept current. */
export async function loginOfProgram(
  url: string,
  password: string | SharedPassword | undefined,
): Promise<ProgramLogin> {
  const address = parsePostgresAddress(url)
  const { tlsSource, passwordFile } = address.config
  const files = [...Object.values(tlsSource.files), passwordFile].filter((path) => path !== undefined)
  if (typeof password === 'object' && isInPasswordFile(address)) return { files, variables: {} }
  const text = typeof password === 'object' ? await currentToken(password) : password
  return { files, variables: text === undefined ? {} : { PGPASSWORD: text } }
}

/** Whether the URL, `PGPASSWORD` or the password file has one. */
export function hasStoredPassword(url: string): boolean {
  const address = parsePostgresAddress(url)
  return address.config.password !== undefined || isInPasswordFile(address)
}

function isInPasswordFile({ servers, config }: PostgresAddress): boolean {
  return servers.some((server) => passwordInFile({ ...config, ...server }) !== undefined)
}
