/** `system.files` without its code, which is loaded at the first call. */
import type { Capability } from '../../kernel/capabilities/capability.ts'
import type { FileStore } from './client.ts'
import { consuming } from './consuming.ts'
import type { BasicFiles, Files, FileTarget, ListFilesOptions, Stat } from './interface.ts'

/** @param root - only called for paths, so that a process without a root directory can use capabilities. */
export function lazyFiles(store: () => Promise<FileStore>, root: () => Capability, hashes = true): Files {
  let loaded: BasicFiles | undefined
  let unhashed: Files | undefined
  const files = async (): Promise<BasicFiles> => {
    const ready = await store()
    return (loaded ??= ready.below(root, hashes))
  }
  const all: Files = {
    put: (path, source, options) => consuming(source, async (held) => (await files()).put(path, held, options)),
    create: (source, options) => consuming(source, async (held) => (await files()).create(held, options)),
    read: async (...given) => (loaded ?? (await files())).read(...given),
    text: async (...given) => (await files()).text(...given),
    stat: async (...given) => (await files()).stat(...given),
    getMasks: async (...given) => (await files()).getMasks(...given),
    narrow: async (...given) => (await files()).narrow(...given),
    mkdir: async (...given) => (await files()).mkdir(...given),
    remove: async (...given) => (await files()).remove(...given),
    move: async (...given) => (await files()).move(...given),
    copy: async (...given) => (await files()).copy(...given),
    link: async (...given) => (await files()).link(...given),
    install: async (...given) => (await files()).install(...given),
    setModified: async (...given) => (await files()).setModified(...given),
    setFolderMode: async (...given) => (await files()).setFolderMode(...given),
    setCopies: async (...given) => (await files()).setCopies(...given),
    touch: async (...given) => (await files()).touch(...given),
    edit: async (...given) => (await files()).edit(...given),
    undelete: async (...given) => (await files()).undelete(...given),
    purge: async (...given) => (await files()).purge(...given),
    setHistory: async (...given) => (await files()).setHistory(...given),
    async *deleted(...given) {
      yield* (await files()).deleted(...given)
    },
    open: async (...given) => (await store()).open(all.withoutHashing(), ...given),
    transaction: async (...given) => (await store()).transaction(all.withoutHashing(), ...given),
    async *stream(...given) {
      yield* (await files()).stream(...given)
    },
    async *list(target?: FileTarget, options?: ListFilesOptions) {
      yield* (await files()).list(target, options) as AsyncIterable<Stat>
    },
    async *walk(...given) {
      yield* (await files()).walk(...given)
    },
    at: (directory) =>
      lazyFiles(
        store,
        () => (directory as { capability?: Capability } | undefined)?.capability ?? (directory as Capability),
        hashes,
      ),
    withoutHashing: () => (hashes ? (unhashed ??= lazyFiles(store, root, false)) : all),
  }
  return all
}
