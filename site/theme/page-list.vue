<!-- One level of the sidebar. The groups around the current page are open. -->
<script setup>
import { withBase } from 'vitepress'

const props = defineProps(['items', 'current'])
const hasCurrent = (item) => item.items?.some(hasCurrent) ?? item.link === props.current
</script>

<template>
  <ul>
    <li v-for="item in items" :key="item.text">
      <details v-if="item.items" :open="hasCurrent(item)">
        <summary>{{ item.text }}</summary>
        <PageList :items="item.items" :current="current" />
      </details>
      <a v-else :href="withBase(item.link)" :aria-current="hasCurrent(item) ? 'page' : undefined">{{ item.text }}</a>
    </li>
  </ul>
</template>
