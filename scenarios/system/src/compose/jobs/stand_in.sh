#!/bin/bash
# Stands in for a tool of Kafka. It reports its arguments, and answers what scripts ask before they create a topic.
printf '%s\0' "${0##*/}" "$@" >>/dev/notes

topics=/tmp/.topics topic='' previous=''
for word in "$@"; do
  case $previous in --topic | create | describe) topic=$word ;; esac
  case $word in --topic=*) topic=${word#*=} ;; esac
  previous=$word
done
case "${0##*/} $* " in
  *' --create '* | 'rpk '*'topic create '*) echo "$topic" >>$topics ;;
  *' --list '* | 'rpk '*'topic list '*) cat /etc/topics $topics 2>/dev/null ;;
  'kafka-topics'*' --describe '* | 'rpk '*'topic describe '*)
    [ -z "$topic" ] || grep -qsxF -e "$topic" /etc/topics $topics || exit 1 ;;
  'rpk '*'cluster health '*) echo 'Healthy: true' ;;
esac
exit 0
