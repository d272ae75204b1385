/** What a program, or one of our own processes, says when it joins. */
import type { Tags } from '../../../kernel/member-role.ts'
import { Capability } from '../../../kernel/capabilities/capability.ts'
import type { MemberOptions } from '../../../kernel/member.ts'
import type { Signal } from '../../../base/signal.ts'
import type { SystemLocation } from '../../../core/node/local/state-folder.ts'
import type { Logger } from '../../../core/node/local/logger.ts'

/** The options of `join`. */
export interface JoinOptions extends SystemLocation {
  /**
   * This member's name, unique among live members. Default: the name of its program or kept service, plus a random
   * part.
   */
  readonly name?: string
  /**
   * Where all members store new files and large values: a bucket such as `s3://bucket/prefix`, `database` (PostgreSQL), or
   * the hosts' `disks`. Default: `CARDUMEN_CONTENTS`, else what the system chose last, else the database or the disks.
   */
  readonly contents?: string | undefined
  /**
   * With false, joining fails with `system-absent` where there is no system, as at a wrong address or before a restore.
   * Default: true, unless `CARDUMEN_CREATE` is `no`.
   */
  readonly create?: boolean | undefined
  /**
   * The key with which the system's values are encrypted: 32 random bytes in base64. A new system that is joined with a key is
   * encrypted from its start. Default: `CARDUMEN_ENCRYPTION_KEY`, else the text of the file `CARDUMEN_ENCRYPTION_KEY_FILE`.
   */
  readonly encryptionKey?: string | undefined
  /** Cancels joining. */
  readonly signal?: Signal
  /**
   * The transport for links on this machine: Unix sockets (default; on Windows, named pipes), or TCP on the loopback interface
   * (the default with PostgreSQL, since it needs no folder).
   */
  readonly network?: 'unix' | 'tcp'
  /**
   * Labels, which are shown to people and used to choose among members. No tag changes what a member does.
   * `command: 'console'` keeps a member that only serves a console out of the lists of members.
   */
  readonly tags?: Tags
  /**
   * The capabilities in `system.environment`. Default: those that `run` gave this process when it started it; for any other
   * process, the root directory with all rights.
   */
  readonly capabilities?: Readonly<Record<string, Capability>>
  /** How long this process may be stopped before other members consider it dead. Default 10,000. */
  readonly leaseTtlMs?: number
  /**
   * The release of this program, such as `1.4.2` or a commit. Runs go to the newest live release: numbers are compared,
   * and other names count in the order in which they appeared. Default: `CARDUMEN_RELEASE`.
   */
  readonly release?: string | undefined
  /**
   * Whether the system joins again as a new member after it has lost its lease. By default it does, unless the program uses
   * `system.ended`. A copy of a kept service never does, because its daemon replaces it.
   */
  readonly rejoin?: boolean | undefined
  /**
   * Whether this member breaks the deadlocks of its handlers: the youngest wait of the cycle fails with `deadlock`, on
   * whichever member it is. A cycle that is only suspected is left alone. Default false.
   */
  readonly breakDeadlocks?: boolean | undefined
  /** Gets this member's warnings, and an error for each run that fails or stops. By default they go to stderr. */
  readonly logger?: Logger | undefined
}

/** Whose view of the homes a process wants. Without one, it keeps the root that it was given, or takes the whole one. */
export type Viewer = { readonly person: string } | 'everyone'

/** Only the product's own processes give a role. */
export type RoleOptions = JoinOptions & Pick<MemberOptions, 'role' | 'command'> & { readonly viewer?: Viewer }
