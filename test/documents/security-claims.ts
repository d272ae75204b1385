/** The tests behind the claims of docs/explanation/security.md. `documents.test.ts` compares this list with the page and with the tests. */

/** Titles by file, with … for what a test fills in. */
export type Tests = Readonly<Record<string, readonly string[]>>

/** Each key is the beginning of one claim. */
export const securityClaims: Readonly<Record<string, Tests>> = {
  // Encrypted values
  'No value of a run, object': {
    'test/secrets/planted-texts.test.ts': ['no text was ever stored, except in files and segments'],
  },
  'A process without the key cannot join': {
    'test/secrets/planted-texts.test.ts': ['a process without the key, or with another, is refused'],
    'test/secrets/encryption.test.ts': [
      'is refused by a system that has clear values, until the command has encrypted them',
    ],
  },
  'A value that was changed in the database': {
    'src/core/node/encryption/cipher.test.ts': ['a value with any bit changed, or cut anywhere, is not read'],
    'test/secrets/encryption.test.ts': [
      'a damaged value sets its run aside, and the run continues when the bytes are back',
    ],
  },
  'The key can be replaced while the system runs': {
    'test/secrets/encryption.test.ts': [
      'lets processes with either key work together, and ends when none has the old one',
    ],
  },
  'An operator takes and restores backups': {
    'test/secrets/encryption.test.ts': ['a backup is taken and restored without the key, and opens with it'],
  },
  'The key is not in the variables': {
    'test/secrets/encryption.test.ts': ['reaches the programs of a member, but not in their variables'],
  },
  // Erasure
  'After an erasure by tag': {
    'test/secrets/planted-texts.test.ts': ["an erasure leaves none of the customer's texts"],
    'src/work/runs/erase/erasure.test.ts': [
      'lets the runs clean up, leaves nothing of them, and changes nothing of another customer',
    ],
  },
  'An erasure that has left something': {
    'src/work/runs/erase/erasure.test.ts': ['names a run that cannot clean up, and ends it with force'],
  },

  // Capabilities
  'No one can change a capability': {
    'src/kernel/capabilities/authority.test.ts': [
      'is refused with any single bit changed',
      'is refused when it is cut off anywhere, at either end',
      'is refused when bytes are added to it',
    ],
  },
  'Restrictions cannot be removed': {
    'src/kernel/capabilities/authority.test.ts': ['is refused with a caveat left out, said twice, or any two swapped'],
  },
  'No one can widen a capability': {
    'src/kernel/capabilities/authority.test.ts': [
      'never lets a derived capability do what the one that it was made from may not',
      'agrees with the definition on every chain, for every use',
    ],
  },
  'A server refuses the capabilities of other servers': {
    'src/kernel/capabilities/authority.test.ts': [
      'refuses the capabilities of another server',
      'refuses those of another key, whether its identifier is the same or not',
      'refuses those of another system, also where its identity was copied there',
    ],
  },
  'A forged capability gets the same answer whatever is wrong with it': {
    'src/kernel/calls/served-service.test.ts': [
      'that does not exist is reported only to holders of a valid capability',
    ],
  },
  'The server checks every call': {
    'src/kernel/calls/served-service.test.ts': [
      'is called with the rights that it needs, all of them, and told from the capability’s',
    ],
    'test/kernel/calls/capabilities.test.ts': ['that a name leads to grants what was entered with the name'],
  },
  'A capability bound to a member does not work for others': {
    'test/kernel/calls/capabilities.test.ts': [
      'that is bound to a member works for that one, and not for any other that has it',
    ],
  },
  'A capability ends when it expires': {
    'src/kernel/capabilities/authority.test.ts': [
      'refuses a capability from the moment on at which it expires, also when it was used before',
    ],
  },
  'A revoked object or branch is refused from the moment its server is asked': {
    'src/kernel/calls/served-service.test.ts': [
      'of a branch refuses it and what descends from it, but no parent, no sibling and no other object',
      'of all refuses everything that was given out before, and nothing that is given out after',
    ],
    'test/kernel/calls/capabilities.test.ts': ['that was revoked is refused also for those who used it before'],
  },
  'Only the holder of a wider capability': {
    'src/kernel/standard/standard-revoke.test.ts': [
      'refuses one that is the same, wider, of another branch, of another object or forged',
      'of everything, and of a branch by its name, needs the right admin',
    ],
  },
  'Revocations survive a restart': {
    'src/kernel/capabilities/identity.test.ts': [
      'refuses what was revoked, whole or by branch, and only that',
      'counts from the moment it is asked for, also where the engine fails then',
    ],
    'test/kernel/ports/moving.test.ts': ['keeps what was revoked over a start on another member'],
  },
  'A server that was stopped (SIGSTOP) and replaced accepts nothing when it continues': {
    'test/kernel/ports/moving.test.ts': [
      'accepts nothing when it continues: neither what was revoked meanwhile nor anything else',
    ],
  },
  'A capability without a holder works for anyone who reads it': {
    'test/core/naming/resources/unprotected.test.ts': [
      'a capability without a holder from anyone who has read its text',
    ],
  },
  'Calls and streams that have started continue when their capability is revoked or expires': {
    'test/core/naming/resources/unprotected.test.ts': [
      'from a stream that had begun before its capability was revoked',
    ],
    'test/core/naming/directory/watches.test.ts': [
      'whose capability was revoked ends with an error, at the next change',
    ],
  },
  "The server's wall clock decides about expiry": {
    'src/kernel/capabilities/identity.test.ts': [
      'of a branch is forgotten an hour after that has expired by itself, and not before',
    ],
  },
  'That a tail cannot be guessed or reversed depends on HMAC-SHA-256': {
    'src/kernel/capabilities/keyed-hash.test.ts': ['a keyed hash is HMAC-SHA-256, whatever was hashed before it'],
  },

  // Ports and proofs
  'A program that knows only a put-port cannot pose as its server': {
    'test/kernel/ports/impostor.test.ts': [
      'with a proof that is … gets no call, and does not keep the true server away',
    ],
    'src/kernel/ports/locate-driver.test.ts': ['is located at its true server although an impostor answers first'],
  },
  'A proof is valid for one system': {
    'src/kernel/ports/port-proof.test.ts': [
      'holds for its system, port, address and key of the member, and for no other',
      'does not hold with any bit of it changed',
    ],
  },
  'A program that rewrites the row of a live member': {
    'test/kernel/ports/impostor.test.ts': [
      'gets no request of those that join afterwards, though they make links to it',
      'gets none of those that knew the member before either: they continue with the true one',
    ],
  },
  'A row under a name has no effect without a proof': {
    'test/kernel/ports/impostor.test.ts': ['in the row of a name gets no call of it'],
  },
  'One live member at a time serves an identity': {
    'src/kernel/ports/server-entries.test.ts': [
      'is served by one live member at a time, and the other is told by whom',
      'is not kept from its holder by a row that proves nothing',
    ],
  },
  'A *name* without `/` has no owner': {
    'test/kernel/calls/servers-of-a-name.test.ts': ['each get calls, also two of one member'],
  },
  'A name gives every member a capability with all rights': {
    'test/kernel/calls/capabilities.test.ts': ['that a name leads to grants what was entered with the name'],
  },
  'An identity is a row in the engine': {
    'src/kernel/capabilities/identity.test.ts': [
      'that is kept is the same after a restart, and differs under another name',
    ],
  },

  // Links
  'Only members pass the handshake': {
    'test/kernel/links/bad-input.test.ts': [
      'a handshake for … is refused',
      "a stranger that shows another member's key cannot prove it",
    ],
  },
  'The member that connects checks the one that listens just as strictly': {
    'test/kernel/links/bad-input.test.ts': [
      'a dialler refuses a member that listens in place of another, and says so to its user',
    ],
  },
  'A signature for one handshake is not valid for another': {
    'src/kernel/links/handshake.test.ts': ['a proof cannot serve for the other role, other nonces or another peer'],
  },
  'Between hosts, links use mutual TLS 1.3 without resumption': {
    'test/kernel/links/tls.test.ts': [
      'a member speaks only TLS 1.3, shows its own key, and resumes no session',
      'a handshake without TLS gets no answer at the port of a host',
    ],
  },
  'A peer needs a certificate from a host of this system': {
    'test/kernel/links/tls.test.ts': [
      'a client with … is refused',
      'a member whose certificate contains another key is refused in both roles',
    ],
  },
  'A proof cannot be relayed to another connection': {
    'test/kernel/links/tls.test.ts': ['a proof that was made for another TLS connection is refused'],
  },
  'Members of an expelled host lose their links and get no new ones': {
    'test/kernel/links/refused-hosts.test.ts': [
      'a member whose row was removed loses its link and gets no new one, although it keeps running',
    ],
    'test/kernel/links/tls.test.ts': ['a member that is expelled during its handshake gets no link'],
  },
  'The limits on handshakes also cover TLS': {
    'test/kernel/links/tls.test.ts': [
      'strangers that never start TLS hold a bounded number of sockets, and keep no member out',
    ],
  },
  'Other users cannot enter the folder of the sockets': {
    'src/os/socket-folder.test.ts': [
      'the folder is in the runtime folder of the user, and no other user can enter it',
      'a folder that … is refused with what to do',
    ],
  },
  "With `join({ network: 'tcp' })`": {
    'test/kernel/links/bad-input.test.ts': ['strangers that say nothing, or garbage, do not keep others from linking'],
  },

  // The URL of PostgreSQL
  'A remote server gets': {
    'test/engines/postgres-login.test.ts': [
      'a remote server gets the readable password only if it is verified, or require_auth names that method',
      'channel_binding=require refuses a server that leaves SCRAM unfinished, and sends it no password',
    ],
  },
  'Hosts talk over mutual TLS': {
    'test/hosts/postgres/joining.test.ts': [
      'joins an empty system beside others, calls them over TLS, and leaves nothing behind',
    ],
  },
  'Calls that the database carries are encrypted between the two members': {
    'test/hosts/postgres/relay.test.ts': [
      'work when another member answers at the same address, and give the database only ciphertext',
    ],
  },
  'Cardumen puts the password into no argument list and no row': {
    'test/hosts/postgres/joining.test.ts': [
      'passes the URL to its threads, programs and daemons, but not in arguments or rows',
      'runs the commands, and "host serve", from CARDUMEN_ENGINE',
    ],
  },

  // Hosts
  'A token admits one host, until it expires or is revoked': {
    'test/hosts/enrolment/tokens.test.ts': [
      'of several machines that use one token at once, at different agents, exactly one joins',
      'an expired or revoked token is refused, and its user is deleted',
    ],
  },
  'A joining machine trusts only hosts under the authority that its token names': {
    'test/hosts/enrolment/tokens.test.ts': ['a token of another system is refused'],
  },
  'Other hosts cannot read the credentials that wait for a new host': {
    'src/core/node/hosts/token.test.ts': ['the key that the engine stores does not unseal the credentials'],
  },
  'With etcd 3.4.42, 3.5.28, 3.6.9 or later': {
    'test/hosts/enrolment/init.test.ts': [
      "keeps the authority's key from hosts, sealed with a password that can be changed",
    ],
  },
  'An agent keeps at most 64 connections': {
    'test/hosts/enrolment/tokens.test.ts': [
      'an agent closes connections with malformed requests, and idle ones keep no joiner out',
    ],
  },
  'An expelled host is shut out': {
    'test/hosts/enrolment/lives-of-hosts.test.ts': [
      'an expelled host can neither reach members nor read or write the engine, until it joins again',
    ],
  },

  // Codec and frames
  'All incoming bytes are either read or refused': {
    'test/fuzz/mutated-frames.test.ts': [
      'mutated values are refused, or are plain data that can travel again',
      'mutated capabilities are refused, or say what they said and show no secret',
      'mutated handshakes prove nobody without a signature, and end',
      'mutated calls reach handlers as plain data, and each is answered once',
      'mutated searches find no port without a proof, and are answered at most once',
      'mutated streams of frames read the same however they are cut into chunks',
    ],
  },
  'Decoding never creates functions': {
    'test/fuzz/mutated-frames.test.ts': ['mutated values are refused, or are plain data that can travel again'],
    'test/fuzz/fuzzer.test.ts': ['… is not a value that may be decoded'],
    'src/base/codec/codec.test.ts': ['the decoder refuses …'],
  },
  'Length, depth and counts are checked before memory is allocated for them': {
    'src/base/frames/frame-reader.test.ts': ['a frame of length … is refused as soon as its length is known'],
    'src/base/frames/cells.test.ts': ['a large declared size allocates only the first part until the bytes arrive'],
    'src/base/codec/codec.test.ts': ['the decoder refuses …'],
  },
  'Operations named `constructor`': {
    'test/fuzz/operation-names.test.ts': ['an operation named "…" is unknown, and nothing runs'],
  },
  "Keys that were chosen to fall into one bucket of V8's hash tables are refused before the table is": {
    'src/base/codec/hash-flood.test.ts': ['of … that fall into one bucket is refused'],
  },
  'It is not proven that no frame can block the event loop for 50 ms': {
    'test/fuzz/fuzzer.test.ts': ['an input that always holds the event loop up is told as a stall'],
  },

  // Quotas
  'Under each known flood, all calls of well-behaved callers are answered': {
    'test/kernel/floods/floods.test.ts': ['of …, honest calls are answered and the server stays small'],
  },
  'One caller gets at most seven of eight handlers': {
    'src/protocols/rpc/mailbox.test.ts': [
      'one caller has at most seven of eight handlers, however long they take and whatever its priority',
      'a caller that fills the mailbox loses its last call to one that has none there',
    ],
  },
  'A peer that has shown too many wrong capabilities is throttled': {
    'src/kernel/capabilities/refusals.test.ts': [
      'a peer that has had too many capabilities refused is throttled, and no other is',
    ],
    'src/kernel/calls/served-service.test.ts': ['of a throttled caller is not checked, unless it is known to be valid'],
  },
  'Unknown connections that occupy all handshakes cannot keep a member out': {
    'test/kernel/links/floods.test.ts': [
      'a member links although strangers hold as many handshakes as may be under way, and the oldest of theirs goes',
      'a stranger is allowed no frame that is larger than a handshake',
    ],
  },
  'Refusals are counted by reason and peer': {
    'src/kernel/capabilities/refusals.test.ts': [
      'refusals are counted by reason and by peer, the peers with the most first',
      'a reason is reported at once, then every ten seconds with its count',
    ],
  },
  'One caller can occupy all handlers of a service that has fewer than eight': {
    'src/protocols/rpc/mailbox.test.ts': ['one caller has all handlers of a service that has fewer than eight'],
  },

  // Directory
  "A look-up gives at most the union of the masks of the caller's columns": {
    'src/core/naming/directory/column-access.test.ts': [
      'grant the union of the masks of the columns held, and no more than the capability of the row',
      'never give more to a caller that changes them without the column of the owner',
    ],
    'src/core/naming/directory/structure.test.ts': [
      'carries no more rights to another directory than its mover could look up',
    ],
  },
  'Without a column, there is no way through a directory': {
    'src/core/naming/directory/column-access.test.ts': [
      'end where a column ends: beyond a directory its holder has what the masks leave of it',
    ],
  },
  'If the masks of a row leave nothing': {
    'src/core/naming/directory/structure.test.ts': [
      'that is hidden is counted for owners only, and does not show by there being more',
      'that is hidden shows in no page of a listing, and does not hide those behind it',
      'tells three things apart: no such name, a name whose server is gone, and one that may not be seen',
    ],
    'test/core/naming/directory/large.test.ts': [
      'is listed in bounded calls by a client that sees almost nothing, with positions that reveal no name',
    ],
    'src/core/naming/directory/column-access.test.ts': ['that leave nothing hide a row from all but owners'],
  },
  'Names that could be misread are refused': {
    'src/core/naming/directory/row-names.test.ts': [
      'may not be …, and the refusal says why',
      'is refused where a single Latin letter of a word was replaced by a look-alike',
      'is never repeated in a refusal',
    ],
  },
  'Files and folders may have such names': {
    'test/cli/files.test.ts': ['is marked in every list, and refused by enter'],
  },
  'A move, copy or replacement of a file gives no column more than its masks did': {
    'src/files/storage/files.test.ts': ['stays private when it is …'],
    'test/files/dav/gateway.test.ts': [
      'gives no column more rights by a move or a copy than the source and the destination gave',
    ],
  },
  'A directory server that was replaced can no longer write': {
    'src/core/naming/directory/directory-store.test.ts': ['writes nothing any more, and says that it did not run'],
  },
  'Requests from modified clients are checked too': {
    'src/core/naming/directory/structure.test.ts': ['refuses names and row counts that our client would never send'],
  },
  'With any column, one can see the number of changes of a directory': {
    'test/core/naming/resources/unprotected.test.ts': [
      'the number of changes of a directory from those who do not see the changed rows',
    ],
  },
  '`l` and `1`, `O` and `0`, and similar characters within one script make different names': {
    'test/core/naming/resources/unprotected.test.ts': ['a reader from two names that look alike within one script'],
  },

  // Locks, leaders, queues, topics and durable objects
  'Creating, holding and observing a lock': {
    'src/core/naming/resources/resources.test.ts': [
      'follows the masks and rights of the directory',
      'follows the restrictions of its capability',
    ],
  },
  'A revoked capability starts no wait': {
    'src/core/naming/resources/resources.test.ts': [
      'can be revoked and destroyed, which members notice within a second',
    ],
  },
  'Removing the name under which a lock was created does not give it a second holder': {
    'src/core/naming/resources/resources.test.ts': [
      'keeps its id when it or a directory above it is removed, from whichever root it is created again',
    ],
  },
  'Adding jobs to a queue, managing and observing it need their rights': {
    'src/work/queues/queues.test.ts': ['lets a capability add jobs without steering'],
  },
  'A former owner cannot write to the engine under its fence': {
    'src/kernel/ownership.test.ts': ['follows earlier ones, and tells its own condition from the fence'],
  },

  'Publishing, subscribing and managing a topic': {
    'src/coordination/topics/client.test.ts': ['follows its capability, and ends a loop whose capability is revoked'],
  },

  'Each operation of a durable object': {
    'src/work/objects/client.test.ts': [
      'needs the right of its operation, and the rights of the directory to create it',
    ],
  },
  'A revocation or a new mask applies': {
    'src/work/objects/client.test.ts': ['is not looked up again until its path changes or its capability is revoked'],
  },

  // Environment of programs
  'A program that the system starts has exactly the capabilities that it is given': {
    'test/core/naming/resources/environment.test.ts': [
      'may do no more than the root that it was given allows',
      'has no directory if it was given nothing',
      'cannot be given more by a variable among its others',
      'passes on what it has, and nothing else, to what it starts',
    ],
  },
  'A program gets neither the secrets of the shell that started its host': {
    'test/compute/submitted-programs.test.ts': [
      "gets its submitter's variables and no secret of its host, on every route",
    ],
  },
  'Commands show the variables of a detached program only to its person': {
    'test/compute/submitted-programs.test.ts': [
      'keeps its variables from colleagues and backups, and for a retry of seven days',
    ],
    'test/console/programs.test.ts': ['shows its variables to its person on request'],
  },
  'Members that are asked about their programs do not reveal the capabilities of those programs': {
    'test/core/naming/resources/environment.test.ts': [
      'is not shown with its capabilities to callers that ask about it',
    ],
  },
  'A program that removes its environment variable is like any program from a shell': {
    'test/core/naming/resources/unprotected.test.ts': [
      'the root directory from a program of the same user that puts aside what it was given',
    ],
  },

  // Audit
  'An action is recorded before it is acknowledged': {
    'src/kernel/standard/standard-operations.test.ts': ['destroys nothing where the audit cannot be written'],
    'src/kernel/standard/audit.test.ts': ['has a row of a transaction only where the transaction was executed'],
    'src/kernel/standard/standard-revoke.test.ts': ['counts though the audit cannot be written, and says so'],
  },
  'The audit names the user and the member': {
    'src/core/naming/directory/structure.test.ts': [
      'records each change in the audit, with its caller and without secrets',
    ],
    'test/cli/capabilities.test.ts': ['is in the audit, with who did it, and without any secret'],
  },
  'Frequent entries of one action do not push out those of another': {
    'src/kernel/standard/audit.test.ts': ['keeps a rare act however many of another follow'],
  },
  'A change in the console names its user': {
    'test/console/production.test.ts': [
      'records each action once, with its user and without the value of a message',
      'lets a viewer change nothing and reveal nothing',
    ],
  },
  'It is limited: a program that can change something can push out older entries of the same action': {
    'src/kernel/standard/audit.test.ts': ['keeps the newest 10,000 rows when two writers write and trim at once'],
  },

  // Secrets in texts
  'The secret of a capability appears only in the text that you explicitly ask for': {
    'src/kernel/capabilities/capability.test.ts': [
      'is in no text but the one that is asked for',
      'is in no error of a call that was refused, nor in the trace of one',
    ],
    'test/kernel/calls/capabilities.test.ts': ['leaves nothing of its secret in what a refusal or a trace prints'],
  },
  'Commands print this text only on request': {
    'test/cli/capabilities.test.ts': [
      'tells what a capability names and grants, and prints its text only when asked',
      'say what is wrong with what was given, and never repeat what may be a secret',
    ],
  },
  'Where a program has put a capability': {
    'src/base/safe-text.test.ts': ['redacts …'],
    'test/core/members/telemetry/spans.test.ts': ['carry the code of an error, and whether the call ran'],
    'test/cli/work-runs.test.ts': ['shows neither a secret nor a control character of an error'],
  },
  'Errors and printed lines of runs': {
    'test/secrets/hiding.test.ts': ['a worker stores, prints and traces no secret of an error or a line'],
    'src/base/redaction.test.ts': ['reaches its message, stack, fields and causes, and keeps the rest'],
  },
  "A work's hook can remove more": {
    'test/secrets/hiding.test.ts': [
      "the hook changes a job's error, whatever was thrown, and its failure loses neither the failure nor its advice",
    ],
  },
  'An environment variable that cannot be read is not repeated in the error': {
    'src/core/naming/environment.test.ts': ['that are damaged are refused with an error that repeats nothing of them'],
  },

  // The engine's file
  'The state folder and all files in it are created for its user only': {
    'test/engines/failures.test.ts': ['makes it for its user only'],
  },
  'Everything in it but': {
    'test/core/naming/resources/unprotected.test.ts': [
      'the root directory from a process of the same user that opens the engine’s file',
    ],
  },

  // Jobs and programs
  'A job that loops, exits or fails affects only its own thread': {
    'test/compute/jobs.test.ts': [
      'fails as unknown when the function …, and its worker is replaced and reported',
      'is not held up by another one that loops forever',
    ],
  },
  'Only holders of `create` can start programs': {
    'test/core/naming/resources/standard-operations.test.ts': [
      'is started only by a holder of "create"',
      'tells a holder of "read" how it is, and lets only one of "destroy" end it',
    ],
  },
  'Only holders of `create` can start executables': {
    'test/compute/executables.test.ts': ['is neither looked for nor started without the right "create"'],
  },
  "A program's working folder in the system is opened with its own root directory": {
    'test/compute/working-folders.test.ts': ["shows only the program's own root"],
  },
  'No shell reads the arguments of an executable': {
    'test/compute/executables.test.ts': ['gets its arguments as they are, without a shell'],
  },
  "Jobs and programs from a host's own files run with all rights of the user": {
    'test/core/naming/resources/unprotected.test.ts': [
      'the root directory from a program of the same user that puts aside what it was given',
    ],
  },

  // Sent code
  'It cannot start processes': {
    'test/compute/sent-modules.test.ts': ['cannot read or write outside its bundle, or start a process'],
  },
  'The loopback port on which a member syncs': {
    'src/core/node/platform/sync-relay.test.ts': ['refuses other paths, and callers without the secret'],
  },
  'A damaged bundle does not run': {
    'test/compute/sent-modules.test.ts': [
      'is fetched again if its files are corrupt, and does not run if every copy is',
    ],
    'src/compute/node/bundles/bundle-folder.test.ts': [
      'is not unpacked with another hash, a wrong size, or a path that leaves its folder',
    ],
  },
  'A host can refuse to run code from other hosts': {
    'test/compute/sent-modules.test.ts': ['is refused by a host that accepts no code'],
  },
  'A program or service reads `host.json`': {
    'test/compute/sent-modules.test.ts': [
      'joins and serves, stores large values and files, and has its own jobs confined',
    ],
  },

  // User processes
  'It gets no capability, variable or credential that was not passed to it': {
    'test/compute/user-processes.test.ts': ['inherits neither capabilities nor variables'],
  },
  "It cannot join, open the engine's file": {
    'test/compute/user-processes.test.ts': ['cannot join, open the engine, or leave its folders'],
  },
  'Its member calls only capabilities for it': {
    'src/compute/user-processes/server.test.ts': ['refuses names, bound capabilities and malformed requests'],
  },

  // Gateways
  'A partner can call only the granted operations': {
    'test/gateway/calls.test.ts': [
      'is refused operations and rights that were not granted, and nothing runs',
      'reaches no other path and no standard operation, whatever it sends',
    ],
  },
  'A directory cannot be granted': {
    'test/gateway/calls.test.ts': [
      'is for a service only, says what it allows, and has valid options',
      'follows the path to a new server, and is not told why there is none',
    ],
  },
  'An object that is handed over has no more rights': {
    'test/gateway/objects.test.ts': [
      'an object has the rights that all three have left, in a call and when it is handed back',
      'an object outlives both gateways, and ends with its revocation or its grant',
    ],
  },
  'No other capability crosses as a value': {
    'test/gateway/calls.test.ts': ['gets no capability, and sends none'],
    'src/gateway/gateway.test.ts': ['finds one wherever the codec can put it, also in bytes that cannot be decoded'],
  },
  'Errors carry no stacks, and the gateway passes on no member': {
    'test/gateway/calls.test.ts': [
      'sees the words of a handler in errors, but no stack, member, file or other operation',
    ],
  },
  'Without the secret nothing runs': {
    'test/gateway/calls.test.ts': [
      'gives a wrong secret the same answer as an unknown grant, and takes no call from either',
      'keeps its secret out of the engine, the list and the audit',
    ],
  },
  'The partner shows its secret only to the certificate in its invitation': {
    'test/gateway/calls.test.ts': ['with another certificate is not shown the secret'],
    'test/gateway/command.test.ts': ['says what is wrong, and repeats no invitation'],
  },
  'No call starts after a revocation or expiry': {
    'test/gateway/calls.test.ts': [
      'that is revoked in the middle of a call and a stream ends both, and no other partner’s',
      'that expires ends its running calls, and admits no connection',
    ],
  },
  'Grants and revocations survive the death of either gateway': {
    'test/gateway/command.test.ts': [
      'survives kill -9 of either gateway, and says truthfully which calls may have run',
    ],
  },
  'Calls over a quota do not run': {
    'test/gateway/calls.test.ts': [
      'of calls refuses further ones before they run, on every connection of the grant',
      'of calls at once refuses one more, until one has ended',
      'of bytes refuses an argument, and ends a stream',
    ],
  },
  'Messages, unread items and the connections of strangers are bounded': {
    'test/gateway/calls.test.ts': [
      'refuses oversize and malformed input, and goes on',
      'that stops reading a stream holds up its handler, and no other call',
      'keeps a bounded number of strangers, who keep no partner out',
    ],
    'src/gateway/gateway.test.ts': ['is refused if it is malformed or too large, and cannot steer a terminal'],
  },
  'Grants, revocations, connections': {
    'test/gateway/calls.test.ts': [
      'that closes lets running calls finish, and has summed its partner’s use in the audit',
    ],
    'src/gateway/gateway.test.ts': ['gets one entry an hour from a flood, and loses no count when the engine fails'],
  },

  // The console
  'A link works once, and gives a cookie that scripts cannot read and other sites cannot send': {
    'test/console/handler.test.ts': ['exchanges a token once for a strict cookie'],
  },
  'Without a session, it tells nothing about the system': {
    'test/console/handler.test.ts': [
      "answers nothing without a session, with a token as the cookie, or with another console's cookie",
    ],
  },
  'Other sites cannot ask it': {
    'test/console/handler.test.ts': [
      'refuses another origin, or none, and does not spend a token on it',
      'refuses a name that only resolves to it',
    ],
  },
  'It changes nothing unless changes are allowed': {
    'test/console/handler.test.ts': [
      'refuses every change unless changes are allowed',
      'signals neither its own process nor one that is not a member',
    ],
  },
  'Other sites can neither upload nor start a download': {
    'test/console/files.test.ts': [
      'transfers files only for its own page, with a session, and uploads only if changes are allowed',
      'stores an upload, and sends it back only as an attachment',
    ],
  },
  'The page runs no script but its own': {
    'test/console/handler.test.ts': ['serves a page of under 150 KB, which may load nothing from elsewhere'],
  },

  // Timing
  'Secrets are compared completely': {
    'src/base/equal-bytes.test.ts': ['are looked for in every byte, wherever the first difference is'],
  },
  'Verified capabilities are found by 30 bits and then compared completely': {
    'src/kernel/capabilities/verified-cache.test.ts': ['is not found by other bytes that have the same number'],
  },
}
