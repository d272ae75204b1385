/**
 * Runs statements through the PostgreSQL library of a program: pg, postgres, Drizzle, Knex, Kysely, Prisma, Sequelize or TypeORM.
 * Each is recognised by its methods, so none is imported. Parameters and columns are strings, which every library
 * passes on unchanged.
 */

export type TextRow = Readonly<Record<string, string | null | undefined>>
export type Query = (sql: string, values?: readonly string[]) => Promise<readonly TextRow[]>

/** Runs `work` in a new transaction, which is committed unless it throws. */
export type Transact = <Result>(work: (transaction: object) => Promise<Result>) => Promise<Result>

/** A `Pool` of pg, an `sql` of postgres, a database of Drizzle, a `Knex`, a `Kysely`, a `PrismaClient`, a `Sequelize` or a `DataSource` of TypeORM. */
export type SqlDatabase =
  | { readonly $transaction: unknown }
  | { readonly begin: unknown }
  | { readonly transaction: unknown }
  | { readonly connect: unknown; readonly totalCount: number }

/** The type that the library of a database gives to its transactions. */
export type TransactionOf<Database> = Database extends {
  $transaction(work: (transaction: infer OfPrisma) => never, options?: never): unknown
}
  ? OfPrisma
  : Database extends { begin(options: string, work: (transaction: infer OfPostgres) => never): unknown }
    ? OfPostgres
    : Database extends { transaction(): { execute(work: (transaction: infer OfKysely) => never): unknown } }
      ? OfKysely
      : Database extends { getQueryInterface: unknown; transaction(): Promise<infer OfSequelize> }
        ? OfSequelize
        : Database extends {
              transaction(isolation: never, work: (manager: infer OfTypeOrm) => never): unknown
              getRepository: unknown
            }
          ? OfTypeOrm
          : Database extends { transaction(work: (transaction: infer OfDrizzle) => never): unknown }
            ? OfDrizzle
            : Database extends { connect(callback: (error: never, client: infer OfPg, done: never) => void): void }
              ? NonNullable<OfPg>
              : never

/** Prisma ends a transaction after 5 seconds by default. A step has its own time limit. */
const withoutLimit = { timeout: 2_147_483_647, maxWait: 2_147_483_647 }

/** Undefined if the value is not a database, client or transaction of a known library. */
export function queryOf(handle: unknown): Query | undefined {
  if (has(handle, '$queryRawUnsafe'))
    return async (sql, values = []) => rowsOf(await handle.$queryRawUnsafe(sql, ...values))
  if (isKnex(handle)) return queryOfKnex(handle)
  if (isSequelize(handle)) return queryOfSequelize(handle, null)
  if (has(handle, 'afterCommit') && 'sequelize' in handle && isSequelize(handle.sequelize))
    return queryOfSequelize(handle.sequelize, handle)
  if (isOfTypeOrm(handle))
    return async (sql, values = []) => {
      const rows = rowsOf(await handle.query(sql, values))
      // An update or a delete gives `[rows, count]`.
      return Array.isArray(rows[0]) ? rowsOf(rows[0]) : rows
    }
  if (has(handle, 'executeQuery'))
    return async (sql, parameters = []) => {
      const query = { kind: 'RawNode', sqlFragments: [sql], parameters: [] }
      return rowsOf(await handle.executeQuery({ sql, parameters, query, queryId: { queryId: 'cardumen' } }))
    }
  if (has(handle, 'unsafe')) return async (sql, values = []) => rowsOf(await handle.unsafe(sql, values))
  // Drizzle takes parameters only through its own template tag.
  if (has(handle, 'execute') && has(handle, 'transaction'))
    return async (sql, values = []) => rowsOf(await handle.execute(withLiterals(sql, values)).catch(throwCause))
  if (has(handle, 'query') && has(handle, 'connect'))
    return async (sql, values = []) => rowsOf(await handle.query(sql, values))
  return undefined
}

/** Undefined unless the value can begin transactions of its own, several at a time. */
export function transactOf(database: unknown): Transact | undefined {
  const handle: unknown = database
  if (has(handle, '$transaction'))
    return has(handle, '$connect') ? (work) => handle.$transaction(work, withoutLimit) : undefined
  if (isKnex(handle))
    return Reflect.get(handle, 'isTransaction') === true ? undefined : (work) => handle.transaction(work)
  // An EntityManager with a `queryRunner` is bound to one connection.
  if (has(handle, 'transaction') && (isSequelize(handle) || isOfTypeOrm(handle)))
    return Reflect.get(handle, 'queryRunner') === undefined ? (work) => handle.transaction(work) : undefined
  if (has(handle, 'begin') && has(handle, 'unsafe') && !('savepoint' in handle))
    // The result is wrapped, because `begin` would await each item of an array.
    return async (work) =>
      (await handle.begin<{ result: never }>(async (sql: object) => ({ result: await work(sql) }))).result
  if (has(handle, 'executeQuery') && has(handle, 'transaction'))
    return Reflect.get(handle, 'isTransaction') === true
      ? undefined
      : (work) => (handle.transaction() as unknown as WithMethod<'execute'>).execute(work)
  if (has(handle, 'transaction') && has(handle, 'execute'))
    return 'rollback' in handle ? undefined : (work) => handle.transaction(work)
  return has(handle, 'connect') && 'totalCount' in handle ? (work) => transactOnPool(handle, work) : undefined
}

/**
 * Listens to the server's notices on the connection of a transaction, and returns the function that ends this. Undefined if
 * the library has no such listener: only pg does, also under Drizzle.
 */
export function listenToNotices(
  transaction: object,
  listener: (notice: { readonly routine?: string }) => void,
): (() => void) | undefined {
  const { session } = transaction as { readonly session?: { readonly client?: unknown } }
  const client = session?.client ?? transaction
  // pg-native has no `connection`, and no such event.
  if (!has(client, 'on') || !has(client, 'off') || !('connection' in client)) return undefined
  void client.on('notice', listener)
  return () => void client.off('notice', listener)
}

/** The SQLSTATE of an error of any of the libraries. */
export function sqlStateOf(error: unknown): unknown {
  const { code, meta, original } = Object(error) as {
    readonly original?: { readonly code?: unknown }
    readonly code?: unknown
    readonly meta?: { readonly driverAdapterError?: { readonly cause?: { readonly originalCode?: unknown } } }
  }
  return meta?.driverAdapterError?.cause?.originalCode ?? original?.code ?? code
}

type WithMethod<Name extends string> = Record<Name, <Answer>(...args: readonly unknown[]) => Promise<Answer>>

function has<Name extends string>(handle: unknown, name: Name): handle is WithMethod<Name> {
  return Object(handle) === handle && typeof Reflect.get(handle as object, name) === 'function'
}

function isKnex(handle: unknown): handle is WithMethod<'raw' | 'queryBuilder' | 'transaction'> {
  return has(handle, 'raw') && has(handle, 'queryBuilder') && has(handle, 'transaction')
}

/** Knex marks each use of a parameter with `?`, so any other question mark needs a backslash. */
function queryOfKnex(knex: WithMethod<'raw'>): Query {
  return async (sql, values = []) => {
    const parameter = /\$(\d+)/g
    const bindings = Array.from(sql.matchAll(parameter), ([, number]) => values[Number(number) - 1])
    return rowsOf(await knex.raw(sql.replaceAll('?', '\\?').replace(parameter, '?'), bindings))
  }
}

function isSequelize(handle: unknown): handle is WithMethod<'query' | 'getQueryInterface'> {
  return has(handle, 'query') && has(handle, 'getQueryInterface')
}

/** A DataSource or an EntityManager. A QueryRunner passes for a client of pg. */
function isOfTypeOrm(handle: unknown): handle is WithMethod<'query' | 'getRepository'> {
  return has(handle, 'query') && has(handle, 'getRepository')
}

/** @param transaction - null keeps Sequelize from taking one from the caller's context. */
function queryOfSequelize(sequelize: WithMethod<'query'>, transaction: object | null): Query {
  const options = { transaction, type: 'SELECT', raw: true, plain: false, useMaster: true, supportsSearchPath: false }
  // With `bind`, even an empty list, Sequelize turns `$$` into `$`.
  return async (sql, bind = []) => rowsOf(await sequelize.query(sql, { ...options, ...(bind.length > 0 && { bind }) }))
}

async function transactOnPool<Result>(
  pool: WithMethod<'connect'>,
  work: (client: object) => Promise<Result>,
): Promise<Result> {
  const client = await pool.connect<
    WithMethod<'query'> & Record<'on' | 'off' | 'release', (...args: unknown[]) => void>
  >()
  let isBroken = false
  // Without a listener, a connection that breaks between two statements would end the process.
  const onBroken = (): void => {
    isBroken = true
  }
  client.on('error', onBroken)
  try {
    await client.query('begin')
    const result = await work(client)
    await client.query('commit')
    return result
  } catch (error) {
    await client.query('rollback').catch(onBroken)
    throw error
  } finally {
    client.release(isBroken)
    client.off('error', onBroken)
  }
}

function rowsOf(answer: unknown): readonly TextRow[] {
  return (Array.isArray(answer) ? answer : ((answer as { readonly rows?: unknown }).rows ?? [])) as TextRow[]
}

/** An escape string means the same whatever `standard_conforming_strings` is. */
function withLiterals(sql: string, values: readonly string[]): string {
  return sql.replace(/\$(\d+)/g, (_, number: string) => `E'${values[Number(number) - 1]?.replace(/['\\]/g, '$&$&')}'`)
}

/** Drizzle's own error repeats the whole statement, with its values. */
function throwCause(error: unknown): never {
  throw (error as Partial<Error> | undefined)?.cause ?? error
}
