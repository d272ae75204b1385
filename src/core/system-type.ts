/**
 * Names the type `System` for the code below it, without importing it.
 *
 * Steps and handlers get the `System` that runs them, and that class imports every service. An import of it would therefore
 * tie all services into one cycle. Instead, the file that defines the class adds it to the interface here.
 */
export interface DeclaredTypes {}

export type System = DeclaredTypes extends { readonly system: infer Declared } ? Declared : never
