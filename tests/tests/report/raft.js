return {
  fields: texts(".states thead th").slice(2),
  lanes: all(".names .server").length,
  curve: all(".curve button").length,
  causes: all(".causes li").length,
};
