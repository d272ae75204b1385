<!-- What surrounds every page. menus.ts supplies the links, and words.ts the texts. -->
<script setup>
import { useData, withBase } from 'vitepress'
import { computed, onMounted, ref, watch } from 'vue'
import PageList from './page-list.vue'
import SearchDialog from './search-dialog.vue'
import { languageOf, words } from './words.ts'

const { page, theme, isDark } = useData()
const language = computed(() => languageOf(page.value.relativePath))
const other = computed(() => (language.value === 'es' ? 'en' : 'es'))
const t = computed(() => words[language.value])
const menus = computed(() => theme.value[language.value])
const link = computed(() => page.value.link ?? '')
// The sidebar has one entry for all exercises.
const listed = computed(() => link.value.replace(/(?<=\/exercises\/)[^.]+/, 'all'))
const isLanding = computed(() => link.value === menus.value.home)
const sidebar = computed(() => (link.value.startsWith('/reference/api/') ? theme.value.api : menus.value.sidebar))
const section = computed(() => menus.value.top.findLast(({ folder }) => folder && link.value.startsWith(folder)))
const neighbours = computed(() => {
  const pagesOf = (item) => item.items?.flatMap(pagesOf) ?? [item]
  const all = sidebar.value.flatMap(pagesOf)
  const at = all.findIndex((item) => item.link === link.value)
  return at === -1 ? {} : { previous: all[at - 1], next: all[at + 1] }
})
const outline = computed(() => page.value.headers.flatMap((header) => [header, ...header.children]))

const side = ref()
const isMenuOpen = ref(false)
// The built page cannot know the reader's theme.
const isMounted = ref(false)

function revealCurrent() {
  const list = side.value
  const top = list.querySelector('[aria-current=page]')?.offsetTop ?? 0
  if (top < list.scrollTop || top > list.scrollTop + list.clientHeight - 60)
    list.scrollTop = top - list.clientHeight / 2
}

onMounted(() => {
  isMounted.value = true
  revealCurrent()
})
watch(link, () => (isMenuOpen.value = false))
watch([link, isMenuOpen], revealCurrent, { flush: 'post' })
</script>

<template>
  <div :class="['site', { landing: isLanding, 'menu-open': isMenuOpen }]" @keydown.esc="isMenuOpen = false">
    <header class="top">
      <a class="skip" href="#main-content" target="_self">{{ t.skip }}</a>
      <a class="brand" :href="withBase(menus.home)"><img :src="withBase('/logo.svg')" alt="" width="26" height="26">Cardumen</a>
      <nav :aria-label="t.sections">
        <a v-for="item in menus.top" :key="item.link" :href="withBase(item.link)" :aria-current="item === section || undefined">{{ item.text }}</a>
      </nav>
      <SearchDialog :language="language" />
      <a class="tool" :href="withBase(page.translation ?? theme[other].home)" :hreflang="other" :title="t.otherLanguage">{{ other.toUpperCase() }}</a>
      <button class="tool" role="switch" :aria-checked="isMounted && isDark" :aria-label="t.dark" :title="t.dark" @click="isDark = !isDark">
        <svg viewBox="0 0 20 20" aria-hidden="true"><circle cx="10" cy="10" r="7.5" /><path d="M10 2.5a7.5 7.5 0 0 1 0 15z" fill="currentColor" /></svg>
      </button>
      <button class="tool menu" :aria-expanded="isMenuOpen" :aria-label="t.menu" @click="isMenuOpen = !isMenuOpen">
        <svg viewBox="0 0 20 20" aria-hidden="true"><path :d="isMenuOpen ? 'M4 4l12 12M16 4L4 16' : 'M3 5h14M3 10h14M3 15h14'" /></svg>
      </button>
    </header>
    <div class="columns">
      <nav ref="side" class="side" :aria-label="t.pages"><PageList :items="sidebar" :current="listed" /></nav>
      <main id="main-content" tabindex="-1">
        <div v-if="page.isNotFound" class="vp-doc">
          <h1>{{ t.notFound }}</h1>
          <p><a :href="withBase(menus.home)">{{ t.home }}</a></p>
        </div>
        <template v-else>
          <details v-if="!isLanding && outline.length > 5" :key="link" class="outline folded">
            <summary>{{ t.outline }}</summary>
            <a v-for="header in outline" :key="header.link" :href="header.link" :class="`level-${header.level}`">{{ header.title }}</a>
          </details>
          <Content class="vp-doc" />
          <footer v-if="!isLanding">
            <nav class="neighbours" :aria-label="t.neighbours">
              <template v-for="(item, way) in neighbours" :key="way">
                <a v-if="item" :class="way" :href="withBase(item.link)"><small>{{ t[way] }}</small>{{ item.text }}</a>
              </template>
            </nav>
            <a :href="withBase(`/${page.relativePath}`)" target="_self">{{ t.markdown }}</a>
          </footer>
        </template>
      </main>
      <nav v-if="!isLanding && outline.length > 1" :key="link" class="outline beside" :aria-label="t.outline">
        <strong>{{ t.outline }}</strong>
        <a v-for="header in outline" :key="header.link" :href="header.link" :class="`level-${header.level}`">{{ header.title }}</a>
      </nav>
    </div>
  </div>
</template>
